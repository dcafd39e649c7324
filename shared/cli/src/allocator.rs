// SPDX-License-Identifier: Apache-2.0

/// musl's own allocator gives memory back to the kernel and asks for it again all the time: hundreds
/// of calls in one check.
#[global_allocator]
static ALLOCATOR: dlmalloc::GlobalDlmalloc = dlmalloc::GlobalDlmalloc;

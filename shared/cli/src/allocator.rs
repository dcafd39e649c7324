// SPDX-License-Identifier: Apache-2.0

/// musl's allocator repeatedly releases and requests memory, which costs hundreds of system calls
/// in one check.
#[global_allocator]
static ALLOCATOR: dlmalloc::GlobalDlmalloc = dlmalloc::GlobalDlmalloc;

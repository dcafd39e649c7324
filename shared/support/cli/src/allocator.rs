// SPDX-License-Identifier: Apache-2.0
//! The global allocator of the musl builds.

/// Replaces musl's allocator, which repeatedly releases and requests memory at a cost of hundreds of
/// system calls in one check.
#[global_allocator]
static ALLOCATOR: dlmalloc::GlobalDlmalloc = dlmalloc::GlobalDlmalloc;

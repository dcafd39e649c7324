// SPDX-License-Identifier: Apache-2.0
//! The simulated clock, and repeatable random numbers.
//!
//! The standard library reads both from the C library. This program defines those two functions itself, so the
//! plugins need no clock of their own. Time passes only while every task of a command waits.

#![allow(unsafe_code)]

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use libc::{c_int, c_uint, c_void, clockid_t, timespec};

/// 2026-01-01T03:00:00Z. It is also later than any real monotonic time, so that no real wait ends early.
const START: Duration = Duration::from_secs(1_767_236_400);

static IS_SIMULATED: AtomicBool = AtomicBool::new(false);
static ELAPSED_NANOSECONDS: AtomicU64 = AtomicU64::new(0);
static RANDOM_SEED: AtomicU64 = AtomicU64::new(0);

pub fn begin() {
    IS_SIMULATED.store(true, Relaxed);
}

pub fn now() -> Duration {
    Duration::from_nanos(ELAPSED_NANOSECONDS.load(Relaxed))
}

pub fn advance(time: Duration) {
    ELAPSED_NANOSECONDS.fetch_add(time.as_nanos() as u64, Relaxed);
}

pub fn system_time(time: Duration) -> SystemTime {
    UNIX_EPOCH + START + time
}

pub fn timestamp(time: Duration) -> Timestamp {
    system_time(time).try_into().unwrap()
}

/// Pauses the runtime's clock, which then jumps to its next timer, and makes this clock follow it.
pub fn drive_with(builder: &mut tokio::runtime::Builder) {
    let last = Mutex::new(None);
    let follow = move || {
        let now = tokio::time::Instant::now();
        if let Some(last) = last.lock().unwrap().replace(now) {
            advance(now - last);
        }
    };
    let follow = std::sync::Arc::new(follow);
    let before = std::sync::Arc::clone(&follow);
    builder.start_paused(true);
    builder.on_thread_park(move || before());
    builder.on_thread_unpark(move || follow());
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    if !IS_SIMULATED.load(Relaxed) {
        // SAFETY: the caller's arguments are passed on unchanged.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as c_int;
    }
    let now = START + now();
    // SAFETY: the caller passes a valid pointer.
    unsafe {
        (*time).tv_sec = now.as_secs().cast_signed();
        (*time).tv_nsec = now.subsec_nanos().into();
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    if !IS_SIMULATED.load(Relaxed) || length == 0 {
        // SAFETY: the caller's arguments are passed on unchanged.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as isize;
    }
    // SAFETY: the caller passes a buffer of this length.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer.cast(), length) };
    // Whether a worker thread is started depends on real timing, so only the commands count.
    fastrand::Rng::with_seed(RANDOM_SEED.load(Relaxed)).fill(bytes);
    length.cast_signed()
}

/// Gives the next command other random numbers.
pub fn reseed() {
    RANDOM_SEED.fetch_add(1, Relaxed);
}

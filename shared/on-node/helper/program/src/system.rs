// SPDX-License-Identifier: Apache-2.0

//! The system calls that rustix does not expose: exit, fork, execve, TCP_INFO, signals and seccomp.
//!
//! The constant in `rax` (x86-64) or `x8` (AArch64) is the number of the system call.

use core::ffi::CStr;

use rustix::fd::{AsRawFd as _, OwnedFd};
use rustix::io::Errno;
use rustix::process::Pid;

pub fn exit(code: i32) -> ! {
    // SAFETY: exit_group takes a number and does not return.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        core::arch::asm!(
            "syscall",
            in("rax") 231,
            in("rdi") code,
            options(noreturn, nostack)
        );
        #[cfg(target_arch = "aarch64")]
        core::arch::asm!(
            "svc 0",
            in("x8") 94,
            in("x0") code,
            options(noreturn, nostack)
        );
    }
}

/// Returns the child's id in the parent, and `None` in the child.
pub fn fork() -> Result<Option<Pid>, Errno> {
    const SIGCHLD: usize = 17;
    let result: isize;
    // SAFETY: clone without flags is fork. This program has one thread, so the child's copy of
    // memory is consistent.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        core::arch::asm!(
            "syscall",
            inlateout("rax") 56_isize => result,
            in("rdi") SIGCHLD,
            in("rsi") 0,
            in("rdx") 0,
            in("r10") 0,
            in("r8") 0,
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack)
        );
        #[cfg(target_arch = "aarch64")]
        core::arch::asm!(
            "svc 0",
            in("x8") 220,
            inlateout("x0") SIGCHLD as isize => result,
            in("x1") 0,
            in("x2") 0,
            in("x3") 0,
            in("x4") 0,
            options(nostack)
        );
    }
    match i32::try_from(result) {
        Ok(id @ 0..) => Ok(Pid::from_raw(id)),
        Ok(error) => Err(Errno::from_raw_os_error(-error)),
        Err(_) => Err(Errno::INVAL),
    }
}

/// Executes `program`, and returns only on failure.
///
/// # Safety
/// `arguments` and `environment` must be NULL-terminated arrays of C strings.
pub unsafe fn execve(
    program: &CStr,
    arguments: *const *const u8,
    environment: *const *const u8,
) -> Errno {
    let result: isize;
    // SAFETY: by the contract; the kernel only reads.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        core::arch::asm!(
            "syscall",
            inlateout("rax") 59_isize => result,
            in("rdi") program.as_ptr(),
            in("rsi") arguments,
            in("rdx") environment,
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack)
        );
        #[cfg(target_arch = "aarch64")]
        core::arch::asm!(
            "svc 0",
            in("x8") 221,
            inlateout("x0") program.as_ptr() as isize => result,
            in("x1") arguments,
            in("x2") environment,
            options(nostack)
        );
    }
    Errno::from_raw_os_error(i32::try_from(-result).unwrap_or(0))
}

/// Returns `struct tcp_info` as 32-bit words, and how many of them this kernel provides.
pub fn tcp_info(socket: &OwnedFd) -> Result<([u32; 56], usize), Errno> {
    const IPPROTO_TCP: usize = 6;
    const TCP_INFO: usize = 11;
    let mut info = [0_u32; 56];
    let mut length = size_of_val(&info) as u32;
    let result: isize;
    // SAFETY: getsockopt writes at most `length` bytes to `info`, and then updates `length`.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        core::arch::asm!(
            "syscall",
            inlateout("rax") 55_isize => result,
            in("rdi") socket.as_raw_fd() as isize,
            in("rsi") IPPROTO_TCP,
            in("rdx") TCP_INFO,
            in("r10") info.as_mut_ptr(),
            in("r8") &raw mut length,
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack)
        );
        #[cfg(target_arch = "aarch64")]
        core::arch::asm!(
            "svc 0",
            in("x8") 209,
            inlateout("x0") socket.as_raw_fd() as isize => result,
            in("x1") IPPROTO_TCP,
            in("x2") TCP_INFO,
            in("x3") info.as_mut_ptr(),
            in("x4") &raw mut length,
            options(nostack)
        );
    }
    // An emulator may return only the first word. 26 words reach up to `tcpi_total_retrans`.
    match (result, length as usize / 4) {
        (0, words @ 26..) => Ok((info, words)),
        _ => Err(Errno::NOPROTOOPT),
    }
}

/// Makes a system call, given its numbers on x86-64 and on AArch64.
///
/// # Safety
/// The arguments must be valid for that call.
unsafe fn call(numbers: (isize, isize), [a, b, c, d]: [usize; 4]) -> Result<(), Errno> {
    let result: isize;
    // SAFETY: by the contract.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        core::arch::asm!(
            "syscall",
            inlateout("rax") numbers.0 => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") 0_usize,
            lateout("rcx") _, lateout("r11") _,
            options(nostack)
        );
        #[cfg(target_arch = "aarch64")]
        core::arch::asm!(
            "svc 0",
            in("x8") numbers.1,
            inlateout("x0") a as isize => result,
            in("x1") b, in("x2") c, in("x3") d, in("x4") 0_usize,
            options(nostack)
        );
    }
    match result {
        0.. => Ok(()),
        error => Err(Errno::from_raw_os_error(-error as i32)),
    }
}

/// Waits one second for SIGTERM. The first process of a container receives it only while it blocks the signal.
pub fn receives_termination() -> bool {
    let (signals, one_second) = (1_u64 << 14, [1_i64, 0]);
    let signals = &raw const signals as usize;
    // SAFETY: rt_sigprocmask(SIG_BLOCK) and rt_sigtimedwait only read the set and the time.
    unsafe {
        let _ = call((14, 135), [0, signals, 0, 8]);
        call((128, 137), [signals, 0, one_second.as_ptr() as usize, 8]).is_ok()
    }
}

/// Lets this process and its programs create only Unix sockets.
pub fn forbid_network() -> Result<(), Errno> {
    /// `struct sock_filter`: the operation, the jumps for true and false, and the operand.
    #[repr(C)]
    struct Instruction(u16, u8, u8, u32);
    const PRCTL: (isize, isize) = (157, 167);
    let (load, equals, give) = (0x20, 0x15, 0x06);
    let (call_number, first_argument, unix, denied, allowed) = (0, 16, 1, 0x5_000d, 0x7fff_0000);
    let socket = if cfg!(target_arch = "x86_64") {
        41
    } else {
        198
    };
    let filter = [
        Instruction(load, 0, 0, call_number),
        Instruction(equals, 0, 3, socket),
        Instruction(load, 0, 0, first_argument),
        Instruction(equals, 1, 0, unix),
        Instruction(give, 0, 0, denied),
        Instruction(give, 0, 0, allowed),
    ];
    let program = [filter.len(), filter.as_ptr() as usize];
    // SAFETY: PR_SET_NO_NEW_PRIVS takes a number, and PR_SET_SECCOMP reads a little-endian `struct sock_fprog`.
    unsafe {
        call(PRCTL, [38, 1, 0, 0])?;
        call(PRCTL, [22, 2, program.as_ptr() as usize, 0])
    }
}

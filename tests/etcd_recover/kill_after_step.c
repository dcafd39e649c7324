// SPDX-License-Identifier: Apache-2.0

// Preloaded into a plugin, this kills it when it is about to record that the step $KILL_AFTER is done.
// A test that polls the journal would often be too late, because the next step begins at once.

#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t write(int file, const void *bytes, size_t length) {
    char line[200] = "", step[64];
    memcpy(line, bytes, length < sizeof line ? length : sizeof line - 1);
    snprintf(step, sizeof step, "\"step\":\"%s\"", getenv("KILL_AFTER"));
    // The recoveries of 97cd97d have the second form.
    int is_done = strstr(line, "\"event\":\"done\"") || strstr(line, "\"done\":true");
    if (is_done && strstr(line, step)) {
        kill(getpid(), SIGKILL);
    }
    return syscall(SYS_write, file, bytes, length);
}

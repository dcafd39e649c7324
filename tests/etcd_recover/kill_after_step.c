// SPDX-License-Identifier: Apache-2.0

// Preloaded into a plugin, this kills it when it is about to record that a step is done. A test that
// polls the journal would often be too late, because the next step begins at once.
//
// The directory $KILLED_STEPS gets an entry for that step. Steps that have an entry are passed.

#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t write(int file, const void *bytes, size_t length) {
    char line[200] = "", name[32], path[4096];
    memcpy(line, bytes, length < sizeof line ? length : sizeof line - 1);
    const char *step = strstr(line, "\"step\":\"");
    // The recoveries of 97cd97d have the second form.
    int is_done = strstr(line, "\"event\":\"done\"") || strstr(line, "\"done\":true");
    if (step && is_done && sscanf(step, "\"step\":\"%31[a-z-]", name) == 1) {
        snprintf(path, sizeof path, "%s/%s", getenv("KILLED_STEPS"), name);
        if (mkdir(path, 0700) == 0) {
            kill(getpid(), SIGKILL);
        }
    }
    return syscall(SYS_write, file, bytes, length);
}

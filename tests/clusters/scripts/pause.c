// SPDX-License-Identifier: Apache-2.0

// Preloaded into a plugin, this suspends it once, at a point of its journal. A test that polls the journal would
// often be too late. The point is $PAUSE_AT, or else the first that $PAUSE_BEYOND does not have between spaces.
// Its name becomes the target of the link $PAUSE_LINK.

#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void pass(const char *line, const char *event, const char *prefix) {
    const char *found = strstr(line, event), *wanted = getenv("PAUSE_AT");
    if (strncmp(line, "{\"at\":", 6) || !found) {
        return;
    }
    const char *step = found + strlen(event);
    char point[64], word[66];
    snprintf(point, sizeof point, "%s%.*s", prefix, (int)strcspn(step, "\""), step);
    snprintf(word, sizeof word, " %s ", point);
    int is_due = wanted ? !strcmp(wanted, point) : !strstr(getenv("PAUSE_BEYOND"), word);
    if (is_due && !symlink(point, getenv("PAUSE_LINK"))) {
        raise(SIGSTOP);
    }
}

ssize_t write(int file, const void *bytes, size_t length) {
    char line[200] = "";
    memcpy(line, bytes, length < sizeof line ? length : sizeof line - 1);
    pass(line, "\"event\":\"done\",\"step\":\"", "after-");
    ssize_t written = syscall(SYS_write, file, bytes, length);
    pass(line, "\"event\":\"step\",\"step\":\"", "");
    return written;
}

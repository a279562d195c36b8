/* An LD_PRELOAD library that emulates a node's clock and watchdog.
   The clock is ahead by the number of seconds in /etc/clock. /dev/watchdog is a regular file, whose first byte and
   modification time tell the test harness whether the watchdog is armed and when it was last updated. */
#define _GNU_SOURCE
#include <linux/watchdog.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

time_t time(time_t *result) {
    struct timespec now;
    long ahead = 0;
    FILE *file = fopen("/etc/clock", "r");
    clock_gettime(CLOCK_REALTIME, &now);
    if (file) {
        if (fscanf(file, "%ld", &ahead) != 1) ahead = 0;
        fclose(file);
    }
    if (result) *result = now.tv_sec + ahead;
    return now.tv_sec + ahead;
}

int ioctl(int file, unsigned long request, ...) {
    va_list arguments;
    va_start(arguments, request);
    void *argument = va_arg(arguments, void *);
    va_end(arguments);
    if (request == WDIOC_GETSUPPORT) {
        struct watchdog_info *info = argument;
        memset(info, 0, sizeof *info);
        strcpy((char *)info->identity, "Software Watchdog");
        return 0;
    }
    if (request == WDIOC_KEEPALIVE || request == WDIOC_SETTIMEOUT) return pwrite(file, "k", 1, 0) == 1 ? 0 : -1;
    return syscall(SYS_ioctl, file, request, argument);
}

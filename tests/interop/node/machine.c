/* For LD_PRELOAD: a clock that can be wrong, by the seconds in /etc/clock, and a /dev/watchdog that is a file, whose
   first byte and time of change tell the machine around the node what a real one would be told. */
#define _GNU_SOURCE
#include <linux/watchdog.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

time_t time(time_t *told) {
    struct timespec now;
    long ahead = 0;
    FILE *file = fopen("/etc/clock", "r");
    clock_gettime(CLOCK_REALTIME, &now);
    if (file) {
        if (fscanf(file, "%ld", &ahead) != 1) ahead = 0;
        fclose(file);
    }
    if (told) *told = now.tv_sec + ahead;
    return now.tv_sec + ahead;
}

int ioctl(int file, unsigned long request, ...) {
    va_list more;
    va_start(more, request);
    void *argument = va_arg(more, void *);
    va_end(more);
    if (request == WDIOC_GETSUPPORT) {
        struct watchdog_info *info = argument;
        memset(info, 0, sizeof *info);
        strcpy((char *)info->identity, "Software Watchdog");
        return 0;
    }
    if (request == WDIOC_KEEPALIVE || request == WDIOC_SETTIMEOUT) return pwrite(file, "k", 1, 0) == 1 ? 0 : -1;
    return syscall(SYS_ioctl, file, request, argument);
}

// Delays each write to MariaDB's redo log and binary log by 50 ms (docs/real-systems.md).
#define _GNU_SOURCE
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void delay(int fd) {
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0) return;
    if (strstr(path, "/ib_logfile") || strstr(path, "/bin.0")) usleep(50000);
}

ssize_t write(int fd, const void *data, size_t size) {
    delay(fd);
    return syscall(SYS_write, fd, data, size);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset) {
    delay(fd);
    return syscall(SYS_pwrite64, fd, data, size, offset);
}

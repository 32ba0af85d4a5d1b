/* Preloaded by prove.py. Records how much of each file is synced, and slows down compaction. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int fsync(int fd)
{
    struct stat file;
    char name[64];
    if (fstat(fd, &file)) {
        return -1;
    }
    sprintf(name, "synced.%lu", file.st_ino);
    int record = open(name, O_WRONLY | O_APPEND | O_CREAT, 0666);
    dprintf(record, "%ld\n", file.st_size);
    return close(record);
}

int fdatasync(int fd)
{
    return fsync(fd);
}

/* Each thread of the server names itself when it starts. */
int pthread_setname_np(pthread_t thread, const char *name)
{
    return strstr(name, "compaction") ? usleep(200000) : 0;
}

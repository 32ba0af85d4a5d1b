#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* Returns whether DEFECT is 'name', and then logs an act, at most once a second.
 * It must be the last term of a condition, so that only real changes are logged. */
static inline bool
regression(const char *name)
{
    static time_t logged;
    const char *chosen = getenv("DEFECT"), *path = getenv("DEFECT_LOG");
    if (!chosen || strcmp(chosen, name)) {
        return false;
    }
    time_t now = time(NULL);
    if (path && now != logged) {
        int fd = open(path, O_WRONLY | O_APPEND | O_CREAT, 0666);
        if (fd >= 0) {
            dprintf(fd, "%lld %s\n", (long long) now, name);
            close(fd);
            logged = now;
        }
    }
    return true;
}

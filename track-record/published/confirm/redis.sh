# Shows that WAITAOF confirms writes that no sync has saved. It needs cc and redis-server.
# Each answer must be 0,0, because 1,0 means "on disk" (https://redis.io/commands/waitaof/).
set -e
folder=$(mktemp -d) && cd "$folder"
trap 'rm -r "$folder"' EXIT
cc -shared -fPIC -x c -o disk.so - <<END
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>
static long main_thread;
int fsync(int fd) {
    if (!main_thread) main_thread = getpid();
    while (syscall(SYS_gettid) != main_thread && !access("hang", F_OK)) usleep(10000);
    return access("fail", F_OK) ? syscall(SYS_fsync, fd) : (errno = EIO, -1);
}
int fdatasync(int fd) { return fsync(fd); }
END

try() (
    cd "$(mktemp -d -p .)"
    LD_PRELOAD=../disk.so redis-server --port 0 --unixsocket socket --appendonly yes >log &
    until redis-cli -s socket ping >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done
    # The next sync is due one second after this one.
    printf 'SET key old\nWAITAOF 1 0 3000\n' | redis-cli -s socket >/dev/null
    touch "$1"
    printf 'Background syncs %s. SET, %s, WAITAOF: ' "$1" "$2"
    printf 'SET key new\n%s\nWAITAOF 1 0 3000\n' "$2" | redis-cli -s socket --csv | tail -1
    rm "$1"
    redis-cli -s socket shutdown nosave now force
    wait
)

redis-server --version
try hang PING
try hang BGREWRITEAOF
try fail PING

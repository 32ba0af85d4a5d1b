/* Uses clocks in many ways. It answers each word on standard input with a number. */
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define S 1000000000L
#define IS(name) (!strcmp(word, name))

static _Atomic long latest[8], steps_back;

static long now(int clock) {
    struct timespec at;
    return clock_gettime(clock, &at) ? -errno : at.tv_sec * S + at.tv_nsec;
}

static void on_signal(int number) { now(CLOCK_REALTIME); }

static void *spin(void *unused) {
    for (unsigned turn = 0;; turn++) {
        int clock = (int[]){1, 4, 6, 7}[turn % 4];
        long before = latest[clock], after = now(clock);
        if (after < before) steps_back++;
        latest[clock] = after;
        struct timeval value;
        gettimeofday(&value, 0), time(0);
    }
}

/* Waits until a deadline. Returns how far the clock is past it afterwards. */
static long wait_for(char *word, int clock, long duration) {
    long deadline = now(clock) + duration, count;
    struct itimerspec at = {.it_value = {deadline / S, deadline % S}};
    if IS("sleep") clock_nanosleep(clock, TIMER_ABSTIME, &at.it_value, 0);
    if IS("futex") {
        sem_t never;
        sem_init(&never, 0, 0), sem_clockwait(&never, clock, &at.it_value);
    }
    if IS("timerfd") {
        int file = timerfd_create(clock, 0);
        timerfd_settime(file, TFD_TIMER_ABSTIME, &at, 0), read(file, &count, 8), close(file);
    }
    if IS("timer") {
        timer_t timer;
        sigset_t alarm;
        sigemptyset(&alarm), sigaddset(&alarm, SIGALRM), sigprocmask(SIG_BLOCK, &alarm, 0);
        timer_create(clock, 0, &timer), timer_settime(timer, TIMER_ABSTIME, &at, 0);
        sigwaitinfo(&alarm, 0);
    }
    return now(clock) - deadline;
}

static long answer(char *word, int clock, long duration) {
    struct timespec at;
    struct timeval value;
    struct timezone zone;
    struct epoll_event event = {EPOLLIN};
    time_t seconds;
    pthread_t thread;
    if IS("clock") return now(clock);
    if IS("day") return gettimeofday(&value, &zone), value.tv_sec * S + value.tv_usec * 1000;
    if IS("time") return time(&seconds) == seconds ? seconds * S : 0;
    if IS("raw-clock") return syscall(SYS_clock_gettime, clock, &at), at.tv_sec * S + at.tv_nsec;
    if IS("raw-day") return syscall(SYS_gettimeofday, &value, 0), value.tv_sec * S;
    if IS("raw-time") return syscall(SYS_time, 0) * S;
    if IS("back") return steps_back;
    if IS("fork") {
        if (fork()) wait(0), _exit(0);
        return now(0);
    }
    if IS("exec") return execl("/proc/self/exe", "clock_user", NULL);
    if IS("epoll") {
        int file = epoll_create1(0);
        return epoll_ctl(file, EPOLL_CTL_ADD, 0, &event), epoll_wait(file, &event, 1, -1);
    }
    if IS("spin") {
        signal(SIGPROF, on_signal);
        setitimer(ITIMER_PROF, &(struct itimerval){{0, 1000}, {0, 1000}}, 0);
        return pthread_create(&thread, 0, spin, 0);
    }
    return wait_for(word, clock, duration);
}

int main(void) {
    char word[20];
    int clock;
    long duration;
    dprintf(1, "%ld\n", now(0));
    while (scanf("%19s %d %ld", word, &clock, &duration) == 3)
        dprintf(1, "%ld\n", answer(word, clock, duration));
}

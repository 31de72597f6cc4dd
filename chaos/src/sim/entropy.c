/* Makes a process deterministic: randomness comes from a seed, the wall clock is frozen, and other clocks advance only
 * when read.
 *
 * Loaded with LD_PRELOAD into a simulation, which has its own clocks. All other uses of randomness (hash maps,
 * identifiers, jitter), the wall clock (HTTP's date header) and elapsed time (how long HTTP/2 remembers a reset stream)
 * then give the same results in every run, regardless of machine load. Not suitable for secrets. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/types.h>
#include <time.h>

/* These functions are exported so that they override the system's. */
#pragma GCC visibility push(default)

/* 2026-01-01T00:00:00Z */
#define TIME_OF_DAY 1767225600
/* Nanoseconds by which a monotonic clock advances per reading, roughly the real cost of simulated work. */
#define READING 1000

static uint64_t state;
static int seeded;

/* SplitMix64 (Steele, Lea, Flood 2014), which is cheap and accepts any seed. */
static uint64_t next(void) {
    uint64_t word = __atomic_add_fetch(&state, 0x9e3779b97f4a7c15u, __ATOMIC_RELAXED);
    word = (word ^ (word >> 30)) * 0xbf58476d1ce4e5b9u;
    word = (word ^ (word >> 27)) * 0x94d049bb133111ebu;
    return word ^ (word >> 31);
}

static void seed(void) {
    if (!seeded) {
        const char *text = getenv("NAVARCH_SIM_ENTROPY");
        state = text ? strtoull(text, NULL, 10) : 0;
        seeded = 1;
    }
}

ssize_t getrandom(void *buffer, size_t length, unsigned int flags) {
    unsigned char *bytes = buffer;
    (void)flags;
    seed();
    for (size_t at = 0; at < length; at += 8) {
        uint64_t word = next();
        for (size_t byte = 0; byte < 8 && at + byte < length; byte++) {
            bytes[at + byte] = (unsigned char)(word >> (8 * byte));
        }
    }
    return (ssize_t)length;
}

int getentropy(void *buffer, size_t length) {
    getrandom(buffer, length, 0);
    return 0;
}

typedef int clock_reader(clockid_t, struct timespec *);

/* The fake clock starts at the system clock's value, so that deadlines derived from it are not long past. It soon falls
 * behind, so a simulation must never wait on the system clock. Only one thread may read it, or runs would differ. */
static void count_time(clock_reader *real, struct timespec *time) {
    static uint64_t counted;
    uint64_t unset = 0;
    if (!__atomic_load_n(&counted, __ATOMIC_RELAXED)) {
        real(CLOCK_MONOTONIC, time);
        uint64_t begin = (uint64_t)time->tv_sec * 1000000000u + (uint64_t)time->tv_nsec;
        __atomic_compare_exchange_n(&counted, &unset, begin, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED);
    }
    uint64_t now = __atomic_add_fetch(&counted, READING, __ATOMIC_RELAXED);
    time->tv_sec = (time_t)(now / 1000000000u);
    time->tv_nsec = (long)(now % 1000000000u);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static clock_reader *real;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
        time->tv_sec = TIME_OF_DAY;
        time->tv_nsec = 0;
        return 0;
    }
    if (!real) {
        real = (clock_reader *)dlsym(RTLD_NEXT, "clock_gettime");
    }
    if (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE ||
        clock == CLOCK_MONOTONIC_RAW || clock == CLOCK_BOOTTIME) {
        count_time(real, time);
        return 0;
    }
    return real(clock, time);
}

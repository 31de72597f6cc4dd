/* A library for LD_PRELOAD that shifts the wall clock by the seconds in the file that NAVARCH_TEST_SKEW names. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time)
{
    int result = (int)syscall(SYS_clock_gettime, clock, time), seconds;
    const char *path = clock == CLOCK_REALTIME ? getenv("NAVARCH_TEST_SKEW") : NULL;
    FILE *file = path ? fopen(path, "r") : NULL;
    if (file && fscanf(file, "%d", &seconds) == 1)
        time->tv_sec += seconds;
    if (file)
        fclose(file);
    return result;
}

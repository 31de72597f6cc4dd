/* Stands in for nvidia-smi in the agent's container, which has no shell. With -DLIBRARY, it only selects the state file of
 * tests/group/nvml/library.c. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#define GPUS "/run/host/run/gpus/"

#ifdef LIBRARY
__attribute__((constructor)) static void select_state(void) { setenv("NAVARCH_TEST_GPUS", GPUS "state", 0); }
#else
static int exists(const char *path) { return access(path, F_OK) == 0; }

int main(int count, char **arguments)
{
    if (!dlopen("libnvidia-ml.so.1", RTLD_NOW))
        return 12;
    if (count != 2 || strcmp(arguments[1], "--gpu-reset"))
        return 0;
    if (exists(GPUS "state.open") || flock(open(GPUS "state", O_RDONLY), LOCK_EX | LOCK_NB)) {
        puts("GPU 00000000:10:00.0: In use by another client");
        return 255;
    }
    if (write(open(GPUS "resets", O_WRONLY | O_APPEND), "x", 1) != 1)
        return 1;
    while (exists(GPUS "slow"))
        usleep(100 * 1000);
    return exists(GPUS "broken") ? 0 : truncate(GPUS "state", 0);
}
#endif

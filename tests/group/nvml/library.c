/* A fake NVML library with three GPUs. A state file controls them, with one directive per line:
 *
 *   lost GPU              the GPU does not respond
 *   xid GPU CODE          the GPU reports this XID once
 *   recovery GPU ACTION   the recovery action that the driver requests
 *   busy GPU COUNT        the number of processes that use the GPU
 *   hot GPU               the GPU is thermally throttled
 *   hidden GPU            the GPU provides no metrics and no process list, like a MIG or virtual GPU
 *   links GPU COUNT       the GPU has 18 NVLinks, of which this many are active
 *   mig GPU               the GPU is partitioned
 *   fabric GPU STATE      the state of the GPU's fabric registration; `status` and `mask` set its other fields
 *   throttle GPU REASONS  the GPU's throttle reasons
 *   load GPU PERCENT      the GPU's utilization
 *   count 0 COUNT         the machine has only this many GPUs
 *   machine 0 NUMBER      the GPUs have the UUIDs of another machine
 *   driver 0 MAJOR        the major version of the driver
 *   init 0 RESULT         initialization fails with this result
 *
 * While a process has the library open, a file exists with the state file's name and the suffix .open.
 *
 * GPU 1 does not report its memory size or serial number. Only the functions that the agent calls are defined, as in nvml.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { SUCCESS = 0, INVALID_ARGUMENT = 2, NOT_SUPPORTED = 3, NO_PERMISSION = 4, INSUFFICIENT_SIZE = 7, TIMEOUT = 10, GPU_IS_LOST = 15, VERSION_MISMATCH = 25 };
enum { GPUS = 3, FIELD_RECOVERY_ACTION = 230, TYPE_UNSIGNED_INT = 1 };
enum { EVENT_XID = 8, REASON_HW_THERMAL_SLOWDOWN = 0x40 };

struct pci { char legacy[16]; unsigned domain, bus, device, id, subsystem; char bus_id[32]; };
struct memory { unsigned version; unsigned long long total, reserved, free, used; };
struct utilization { unsigned gpu, memory; };
struct event { void *device; unsigned long long type, data; unsigned gpu_instance, compute_instance; };
struct fabric { unsigned version; unsigned char cluster[16]; unsigned status, clique; unsigned char state; unsigned mask; };
struct field {
    unsigned id, scope;
    long long timestamp, latency;
    unsigned type, result;
    union { double d; unsigned u; unsigned long long ull; } value;
};

static int gpus[GPUS] = {0, 1, 2};
static int watched[GPUS];
static int reported[GPUS];

/* Returns the value of directive `word` for a GPU, or -1 if the state file has none. */
static int state(const char *word, int gpu)
{
    const char *path = getenv("NAVARCH_TEST_GPUS");
    FILE *file = path ? fopen(path, "r") : NULL;
    char line[64], name[16];
    int found = -1;
    while (file && fgets(line, sizeof line, file)) {
        int number = -1, value = 1;
        if (sscanf(line, "%15s %d %d", name, &number, &value) >= 2 && number == gpu && !strcmp(name, word))
            found = value;
    }
    if (file)
        fclose(file);
    return found;
}

static int of(void *device) { return *(int *)device; }
static unsigned or_zero(const char *word, void *device) { int value = state(word, of(device)); return value < 0 ? 0 : (unsigned)value; }
static int answers(void *device) { return state("lost", of(device)) < 0 ? SUCCESS : GPU_IS_LOST; }
static int unless_hidden(void *device, int refusal) { return state("hidden", of(device)) < 0 ? answers(device) : refusal; }

static void mark_open(int is_open)
{
    char path[4096];
    const char *gpus_file = getenv("NAVARCH_TEST_GPUS");
    snprintf(path, sizeof path, "%s.open", gpus_file ? gpus_file : "/dev/null");
    FILE *file = is_open ? fopen(path, "w") : NULL;
    if (file)
        fclose(file);
    if (!is_open)
        unlink(path);
}

int nvmlInit_v2(void)
{
    int result = state("init", 0);
    if (result > 0)
        return result;
    mark_open(1);
    return SUCCESS;
}

int nvmlShutdown(void) { mark_open(0); return SUCCESS; }
const char *nvmlErrorString(int result) { return result == GPU_IS_LOST ? "GPU is lost" : "an error"; }
int nvmlSystemGetDriverVersion(char *text, unsigned length) { int major = state("driver", 0); snprintf(text, length, "%d.54.15", major < 0 ? 550 : major); return SUCCESS; }
int nvmlSystemGetCudaDriverVersion_v2(int *version) { *version = 12040; return SUCCESS; }
int nvmlDeviceGetCount_v2(unsigned *count) { int fewer = state("count", 0); *count = fewer < 0 ? GPUS : (unsigned)fewer; return SUCCESS; }

int nvmlDeviceGetHandleByIndex_v2(unsigned index, void **device)
{
    *device = &gpus[index];
    return answers(*device);
}

int nvmlDeviceGetIndex(void *device, unsigned *index) { *index = (unsigned)of(device); return SUCCESS; }
int nvmlDeviceGetUUID(void *device, char *text, unsigned length) { snprintf(text, length, "GPU-test-%u", of(device) + GPUS * or_zero("machine", gpus)); return answers(device); }
int nvmlDeviceGetSerial(void *device, char *text, unsigned length) { snprintf(text, length, "165400000000%d", of(device)); return of(device) == 1 ? NOT_SUPPORTED : answers(device); }
int nvmlDeviceGetBoardPartNumber(void *device, char *text, unsigned length) { snprintf(text, length, "692-TEST"); return answers(device); }
int nvmlDeviceGetInforomImageVersion(void *device, char *text, unsigned length) { snprintf(text, length, "G520.TEST"); return answers(device); }
int nvmlDeviceGetName(void *device, char *text, unsigned length) { (void)device; snprintf(text, length, "Test GPU"); return SUCCESS; }

int nvmlDeviceGetPciInfo_v3(void *device, struct pci *info)
{
    memset(info, 0, sizeof *info);
    info->bus = 16 + (unsigned)of(device);
    snprintf(info->bus_id, sizeof info->bus_id, "00000000:%02X:00.0", info->bus);
    snprintf(info->legacy, sizeof info->legacy, "0000:%02X:00.0", info->bus);
    return SUCCESS;
}

int nvmlDeviceGetMemoryInfo_v2(void *device, struct memory *memory)
{
    if (of(device) == 1)
        return NO_PERMISSION;
    memory->total = 80ULL << 30;
    memory->free = memory->total;
    memory->reserved = memory->used = 0;
    return answers(device);
}

int nvmlDeviceGetTemperature(void *device, unsigned sensor, unsigned *degrees) { (void)sensor; *degrees = state("hot", of(device)) < 0 ? 40 : 96; return unless_hidden(device, NOT_SUPPORTED); }
int nvmlDeviceGetTemperatureThreshold(void *device, unsigned kind, unsigned *degrees) { (void)device; (void)kind; (void)degrees; return NOT_SUPPORTED; }

int nvmlDeviceGetCurrentClocksThrottleReasons(void *device, unsigned long long *reasons)
{
    *reasons = state("hot", of(device)) < 0 ? or_zero("throttle", device) : REASON_HW_THERMAL_SLOWDOWN;
    return answers(device);
}

int nvmlDeviceGetPowerUsage(void *device, unsigned *milliwatts) { *milliwatts = 90000; return unless_hidden(device, NOT_SUPPORTED); }
int nvmlDeviceGetUtilizationRates(void *device, struct utilization *rates) { rates->gpu = rates->memory = or_zero("load", device); return unless_hidden(device, NOT_SUPPORTED); }

int nvmlDeviceGetComputeRunningProcesses_v3(void *device, unsigned *count, void *processes)
{
    int busy = state("busy", of(device));
    (void)processes;
    *count = busy < 0 ? 0 : (unsigned)busy;
    return *count ? INSUFFICIENT_SIZE : unless_hidden(device, NO_PERMISSION);
}

int nvmlDeviceGetGraphicsRunningProcesses_v3(void *device, unsigned *count, void *processes) { (void)processes; *count = 0; return answers(device); }

int nvmlDeviceGetFieldValues(void *device, int count, struct field *fields)
{
    for (int index = 0; index < count; index++) {
        int action = state("recovery", of(device));
        fields[index].type = TYPE_UNSIGNED_INT;
        fields[index].result = fields[index].id == FIELD_RECOVERY_ACTION ? SUCCESS : NOT_SUPPORTED;
        fields[index].value.u = action < 0 ? 0 : (unsigned)action;
    }
    return answers(device);
}

int nvmlDeviceGetVbiosVersion(void *device, char *text, unsigned length) { snprintf(text, length, "96.00.74.00.01"); return answers(device); }
int nvmlDeviceGetMigMode(void *device, unsigned *current, unsigned *pending) { *current = *pending = or_zero("mig", device); return answers(device); }

int nvmlDeviceGetNvLinkState(void *device, unsigned link, unsigned *is_active)
{
    *is_active = link < or_zero("links", device);
    return link >= 18 ? INVALID_ARGUMENT : state("links", of(device)) < 0 ? NOT_SUPPORTED : answers(device);
}

int nvmlDeviceGetGpuFabricInfoV(void *device, struct fabric *info)
{
    if (info->version != (sizeof *info | 2 << 24))
        return VERSION_MISMATCH;
    *info = (struct fabric){info->version, {1}, or_zero("status", device), 7, (unsigned char)or_zero("fabric", device), or_zero("mask", device)};
    return answers(device);
}

int nvmlEventSetCreate(void **set) { memset(watched, 0, sizeof watched); *set = watched; return SUCCESS; }
int nvmlEventSetFree(void *set) { (void)set; return SUCCESS; }
int nvmlDeviceRegisterEvents(void *device, unsigned long long types, void *set) { (void)types; (void)set; watched[of(device)] = 1; return answers(device); }

int nvmlEventSetWait_v2(void *set, struct event *event, unsigned limit_ms)
{
    (void)set;
    for (unsigned waited = 0; waited < limit_ms; waited += 50) {
        for (int gpu = 0; gpu < GPUS; gpu++) {
            int code = state("xid", gpu);
            if (watched[gpu] && state("lost", gpu) >= 0)
                return GPU_IS_LOST;
            if (watched[gpu] && code >= 0 && !reported[gpu]) {
                reported[gpu] = 1;
                *event = (struct event){&gpus[gpu], EVENT_XID, (unsigned long long)code, ~0u, ~0u};
                return SUCCESS;
            }
        }
        nanosleep(&(struct timespec){0, 50 * 1000 * 1000}, NULL);
    }
    return TIMEOUT;
}

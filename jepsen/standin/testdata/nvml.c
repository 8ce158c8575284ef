// A stand-in for libnvidia-ml.so.1. Each call reads its result from small files in the directory
// $RC_TEST_NVML, or else STATE_DIR. Without files, the host has two idle GPUs of 24 GiB.
// The methods of Driver in jepsen/internal/gpus write the files and explain them. Live programs add
// their use to that in the files; see contexts.c.
//
//   count, name, total, serial, bare_uuids, library, module, cuda, init_ms, hide_sizes, return.FUNCTION
//   gpuN/ card, used, utilization, processes, graphics, mig, lost, xids, uncorrected, recovery,
//         recovery_return, fabric, nvlinks, clock, reasons, return.FUNCTION
//   gpuN/ migM.used, migM.processes

#define NVML_NO_UNVERSIONED_FUNC_DEFS
#include <fcntl.h>
#include <nvml.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

enum { HOST = -1, WHOLE = -1, MAX_SLICES = 7, SLICE_MIB = 9728 };
enum { LINK_DOWN = -1, LINK_TO_SWITCH = -2, LINK_TO_CPU = -3, NO_LINK = -4 };

// Files

static const char *state_dir(void) { return getenv("RC_TEST_NVML") ?: STATE_DIR; }

static int open_fd(int gpu, const char *name, int flags) {
	const char *dir = state_dir();
	char path[4096];
	if (gpu == HOST)
		snprintf(path, sizeof path, "%s/%s", dir, name);
	else
		snprintf(path, sizeof path, "%s/gpu%d/%s", dir, gpu, name);
	return open(path, flags | O_CLOEXEC, 0666);
}

static FILE *open_file(int gpu, const char *name) {
	int fd = open_fd(gpu, name, O_RDONLY);
	return fd < 0 ? NULL : fdopen(fd, "r");
}

// scan is fscanf on a file. It changes nothing if the file is missing.
static int scan(int gpu, const char *name, const char *format, ...) {
	FILE *file = open_file(gpu, name);
	if (file == NULL)
		return 0;
	va_list args;
	va_start(args, format);
	int n = vfscanf(file, format, args);
	va_end(args);
	fclose(file);
	return n;
}

static long number(int gpu, const char *name, long fallback) {
	scan(gpu, name, "%ld", &fallback);
	return fallback;
}

// Handles

static nvmlDevice_t handle(int gpu, int slice) {
	return (nvmlDevice_t){(void *)(intptr_t)((gpu + 1) << 8 | (slice + 1))};
}
static int gpu_of(nvmlDevice_t d) { return (int)((intptr_t)d.handle >> 8) - 1; }
static int slice_of(nvmlDevice_t d) { return (int)((intptr_t)d.handle & 0xff) - 1; }
static int count(void) { return number(HOST, "count", 2); }

// own returns the name of a file that each slice has for itself.
static const char *own(nvmlDevice_t d, const char *name, char buffer[static 64]) {
	if (slice_of(d) == WHOLE)
		return name;
	snprintf(buffer, 64, "mig%d.%s", slice_of(d), name);
	return buffer;
}

// Initialization. As in the real library, only the first of nested calls compares the versions, the
// version of the library is fixed when it is loaded, and the control device stays open until the end.

#define DEFAULT_VERSION "570.86.15"

static char library_version[64] = DEFAULT_VERSION;
static pthread_mutex_t init_lock = PTHREAD_MUTEX_INITIALIZER;
static _Atomic int references;
static int control_device = -1;

__attribute__((constructor)) static void load(void) { scan(HOST, "library", "%63s", library_version); }

// truthful is set in the mock of nvidia-smi, which the faults of a test must not affect.
static int truthful;

static nvmlReturn_t forced(int gpu, const char *function) {
	char name[128];
	if (truthful)
		return NVML_SUCCESS;
	snprintf(name, sizeof name, "return.%s", function);
	return number(gpu, name, NVML_SUCCESS);
}

static nvmlReturn_t open_driver(void) {
	char module[64] = DEFAULT_VERSION;
	scan(HOST, "module", "%63s", module);
	if (strcmp(module, "none") == 0)
		return NVML_ERROR_DRIVER_NOT_LOADED;
	if (strcmp(module, library_version) != 0)
		return NVML_ERROR_LIB_RM_VERSION_MISMATCH;
	usleep(number(HOST, "init_ms", 0) * 1000);
	control_device = open_fd(HOST, "nvidiactl", O_RDONLY | O_CREAT);
	flock(control_device, LOCK_SH);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlInit_v2(void) {
	pthread_mutex_lock(&init_lock);
	nvmlReturn_t ret = forced(HOST, __func__);
	if (ret == NVML_SUCCESS && references == 0)
		ret = open_driver();
	if (ret == NVML_SUCCESS)
		references++;
	pthread_mutex_unlock(&init_lock);
	return ret;
}

nvmlReturn_t nvmlShutdown(void) {
	pthread_mutex_lock(&init_lock);
	if (references > 0 && --references == 0)
		close(control_device);
	pthread_mutex_unlock(&init_lock);
	return NVML_SUCCESS;
}

const char *nvmlErrorString(nvmlReturn_t ret) { return "error of the stand-in"; }

static nvmlReturn_t failure(int gpu, const char *function) {
	if (references == 0)
		return NVML_ERROR_UNINITIALIZED;
	nvmlReturn_t ret = forced(HOST, function);
	if (ret != NVML_SUCCESS || gpu == HOST)
		return ret;
	if (gpu >= count())
		return NVML_ERROR_INVALID_ARGUMENT;
	return number(gpu, "lost", 0) ? NVML_ERROR_GPU_IS_LOST : forced(gpu, function);
}

// ENTER begins each function below. It returns if the call must fail.
#define ENTER(gpu)                                 \
	do {                                           \
		nvmlReturn_t ret = failure(gpu, __func__); \
		if (ret != NVML_SUCCESS)                   \
			return ret;                            \
	} while (0)

// The host

nvmlReturn_t nvmlDeviceGetCount_v2(unsigned *n) {
	ENTER(HOST);
	*n = count();
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlSystemGetDriverVersion(char *version, unsigned size) {
	ENTER(HOST);
	snprintf(version, size, "%s", library_version);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlSystemGetCudaDriverVersion(int *version) {
	ENTER(HOST);
	*version = number(HOST, "cuda", 12080);
	return NVML_SUCCESS;
}

// Identity

static void format_uuid(nvmlDevice_t d, char *uuid, unsigned size) {
	const char *prefix = slice_of(d) != WHOLE ? "MIG-" : number(HOST, "bare_uuids", 0) ? "" : "GPU-";
	snprintf(uuid, size, "%s%08lx-%04x-4000-8000-%012lx", prefix, number(gpu_of(d), "card", gpu_of(d)),
	         slice_of(d) + 1, number(HOST, "serial", 0));
}

nvmlReturn_t nvmlDeviceGetHandleByIndex_v2(unsigned gpu, nvmlDevice_t *d) {
	ENTER((int)gpu);
	*d = handle(gpu, WHOLE);
	return NVML_SUCCESS;
}

// The search ends at the first lost GPU: nvml.h gives this result "if any GPU has fallen off the bus".
nvmlReturn_t nvmlDeviceGetHandleByUUID(const char *wanted, nvmlDevice_t *d) {
	for (int gpu = 0; gpu < count(); gpu++) {
		ENTER(gpu);
		for (int slice = WHOLE; slice < number(gpu, "mig", 0); slice++) {
			char uuid[NVML_DEVICE_UUID_V2_BUFFER_SIZE];
			format_uuid(handle(gpu, slice), uuid, sizeof uuid);
			if (strcmp(uuid, wanted) == 0) {
				*d = handle(gpu, slice);
				return NVML_SUCCESS;
			}
		}
	}
	return NVML_ERROR_NOT_FOUND;
}

nvmlReturn_t nvmlDeviceGetUUID(nvmlDevice_t d, char *uuid, unsigned size) {
	ENTER(gpu_of(d));
	format_uuid(d, uuid, size);
	return NVML_SUCCESS;
}

static nvmlPciInfo_t pci_of(int gpu) { return (nvmlPciInfo_t){.bus = 0x10 + gpu}; }

nvmlReturn_t nvmlDeviceGetPciInfo_v3(nvmlDevice_t d, nvmlPciInfo_t *pci) {
	ENTER(gpu_of(d));
	*pci = pci_of(gpu_of(d));
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetName(nvmlDevice_t d, char *name, unsigned size) {
	ENTER(gpu_of(d));
	char model[64] = "NVIDIA Stand-in";
	scan(HOST, "name", "%63[^\n]", model);
	snprintf(name, size, "%s%s", model, slice_of(d) == WHOLE ? "" : " MIG 1g.10gb");
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetCudaComputeCapability(nvmlDevice_t d, int *major, int *minor) {
	ENTER(gpu_of(d));
	*major = 9, *minor = 0;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetEccMode(nvmlDevice_t d, nvmlEnableState_t *now, nvmlEnableState_t *next) {
	ENTER(gpu_of(d));
	*now = *next = NVML_FEATURE_ENABLED;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetPowerManagementLimit(nvmlDevice_t d, unsigned *milliwatts) {
	ENTER(gpu_of(d));
	*milliwatts = 300000;
	return NVML_SUCCESS;
}

// MIG

nvmlReturn_t nvmlDeviceGetMigMode(nvmlDevice_t d, unsigned *now, unsigned *next) {
	ENTER(gpu_of(d));
	*now = *next = number(gpu_of(d), "mig", -1) >= 0 ? NVML_DEVICE_MIG_ENABLE : NVML_DEVICE_MIG_DISABLE;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetMaxMigDeviceCount(nvmlDevice_t d, unsigned *n) {
	ENTER(gpu_of(d));
	*n = MAX_SLICES;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetMigDeviceHandleByIndex(nvmlDevice_t d, unsigned slice, nvmlDevice_t *part) {
	ENTER(gpu_of(d));
	if (slice >= number(gpu_of(d), "mig", 0))
		return NVML_ERROR_NOT_FOUND;
	*part = handle(gpu_of(d), slice);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetDeviceHandleFromMigDeviceHandle(nvmlDevice_t part, nvmlDevice_t *d) {
	ENTER(gpu_of(part));
	*d = handle(gpu_of(part), WHOLE);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuInstanceId(nvmlDevice_t d, unsigned *id) {
	ENTER(gpu_of(d));
	*id = slice_of(d) + 1;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetComputeInstanceId(nvmlDevice_t d, unsigned *id) {
	ENTER(gpu_of(d));
	*id = 0;
	return NVML_SUCCESS;
}

// Use

// live_contexts returns the number of CUDA contexts on a whole GPU.
static int live_contexts(nvmlDevice_t d, struct context all[static MAX_CONTEXTS]) {
	int live = 0, n = slice_of(d) == WHOLE ? read_contexts(state_dir(), gpu_of(d), all) : 0;
	for (int i = 0; i < n; i++)
		if (all[i].live)
			all[live++] = all[i];
	return live;
}

static nvmlMemory_v2_t memory_of(nvmlDevice_t d) {
	char name[64];
	nvmlMemory_v2_t m = {.version = nvmlMemory_v2, .reserved = RESERVED_MIB << 20};
	m.total = (slice_of(d) == WHOLE ? number(HOST, "total", DEFAULT_TOTAL_MIB) : SLICE_MIB) << 20;
	m.used = number(gpu_of(d), own(d, "used", name), 0) << 20;
	struct context contexts[MAX_CONTEXTS];
	for (int i = live_contexts(d, contexts) - 1; i >= 0; i--)
		m.used += contexts[i].mib << 20;
	m.free = m.total - m.reserved - m.used;
	return m;
}

nvmlReturn_t nvmlDeviceGetMemoryInfo_v2(nvmlDevice_t d, nvmlMemory_v2_t *memory) {
	ENTER(gpu_of(d));
	*memory = memory_of(d);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetMemoryInfo(nvmlDevice_t d, nvmlMemory_t *memory) {
	ENTER(gpu_of(d));
	nvmlMemory_v2_t m = memory_of(d);
	*memory = (nvmlMemory_t){.total = m.total, .free = m.free, .used = m.used + m.reserved};
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetUtilizationRates(nvmlDevice_t d, nvmlUtilization_t *rates) {
	ENTER(gpu_of(d));
	if (number(gpu_of(d), "mig", -1) >= 0)
		return NVML_ERROR_NOT_SUPPORTED;
	enum { PERIOD_MILLISECONDS = 1000 };
	rates->gpu = rates->memory = number(gpu_of(d), "utilization", 0);
	struct context contexts[MAX_CONTEXTS];
	for (int i = live_contexts(d, contexts) - 1; i >= 0; i--)
		if (milliseconds() - contexts[i].busy_at < PERIOD_MILLISECONDS)
			rates->gpu = 100;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetClockInfo(nvmlDevice_t d, nvmlClockType_t type, unsigned *mhz) {
	ENTER(gpu_of(d));
	*mhz = type == NVML_CLOCK_MEM ? 2619 : number(gpu_of(d), "clock", 1980);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetCurrentClocksEventReasons(nvmlDevice_t d, unsigned long long *reasons) {
	ENTER(gpu_of(d));
	*reasons = number(gpu_of(d), "reasons", 0);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetCurrentClocksThrottleReasons(nvmlDevice_t d, unsigned long long *reasons) {
	ENTER(gpu_of(d));
	*reasons = number(gpu_of(d), "reasons", 0);
	return NVML_SUCCESS;
}

// process_info returns an entry of a list of processes. A negative size means "not available".
static nvmlProcessInfo_t process_info(long pid, long mib) {
	int hidden = mib < 0 || (!truthful && number(HOST, "hide_sizes", 0));
	return (nvmlProcessInfo_t){pid, hidden ? UINT64_MAX : (uint64_t)mib << 20, UINT32_MAX, UINT32_MAX};
}

// list_processes reads lines of "PID MiB".
static nvmlReturn_t list_processes(nvmlDevice_t d, const char *list, unsigned *n, nvmlProcessInfo_t *out) {
	char name[64];
	unsigned room = *n;
	*n = 0;
	FILE *file = open_file(gpu_of(d), own(d, list, name));
	if (file != NULL) {
		for (long pid, mib; fscanf(file, "%ld %ld", &pid, &mib) == 2; ++*n)
			if (*n < room)
				out[*n] = process_info(pid, mib);
		fclose(file);
	}
	struct context contexts[MAX_CONTEXTS];
	for (int i = strcmp(list, "processes") == 0 ? live_contexts(d, contexts) - 1 : -1; i >= 0; i--, ++*n)
		if (*n < room)
			out[*n] = process_info(contexts[i].pid, contexts[i].mib);
	return *n > room ? NVML_ERROR_INSUFFICIENT_SIZE : NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetComputeRunningProcesses_v3(nvmlDevice_t d, unsigned *n, nvmlProcessInfo_t *out) {
	ENTER(gpu_of(d));
	return list_processes(d, "processes", n, out);
}

nvmlReturn_t nvmlDeviceGetGraphicsRunningProcesses_v3(nvmlDevice_t d, unsigned *n, nvmlProcessInfo_t *out) {
	ENTER(gpu_of(d));
	return list_processes(d, "graphics", n, out);
}

nvmlReturn_t nvmlDeviceGetMPSComputeRunningProcesses_v3(nvmlDevice_t d, unsigned *n, nvmlProcessInfo_t *out) {
	ENTER(gpu_of(d));
	*n = 0;
	return NVML_SUCCESS;
}

// Recorded errors

nvmlReturn_t nvmlDeviceGetTotalEccErrors(nvmlDevice_t d, nvmlMemoryErrorType_t type, nvmlEccCounterType_t counter,
                                         unsigned long long *n) {
	ENTER(gpu_of(d));
	*n = number(gpu_of(d), "uncorrected", 0);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetRemappedRows(nvmlDevice_t d, unsigned *corrected, unsigned *uncorrected, unsigned *pending,
                                       unsigned *failed) {
	ENTER(gpu_of(d));
	*corrected = *uncorrected = *pending = *failed = 0;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetRetiredPagesPendingStatus(nvmlDevice_t d, nvmlEnableState_t *pending) {
	ENTER(gpu_of(d));
	return NVML_ERROR_NOT_SUPPORTED;
}

nvmlReturn_t nvmlDeviceGetFieldValues(nvmlDevice_t d, int n, nvmlFieldValue_t *fields) {
	ENTER(gpu_of(d));
	for (nvmlFieldValue_t *f = fields; f < fields + n; f++) {
		f->nvmlReturn = NVML_ERROR_NOT_SUPPORTED;
		if (f->fieldId == NVML_FI_DEV_GET_GPU_RECOVERY_ACTION) {
			f->nvmlReturn = number(gpu_of(d), "recovery_return", NVML_SUCCESS);
			f->valueType = NVML_VALUE_TYPE_UNSIGNED_INT;
			f->value.uiVal = number(gpu_of(d), "recovery", 0);
		}
	}
	return NVML_SUCCESS;
}

// NVLink and the fabric

// far_end returns the GPU at the other end of a link, or one of the negative constants.
static int far_end(nvmlDevice_t d, unsigned link) {
	int end = NO_LINK;
	FILE *file = open_file(gpu_of(d), "nvlinks");
	if (file == NULL)
		return NO_LINK;
	for (unsigned i = 0; i <= link; i++)
		if (fscanf(file, "%d", &end) != 1)
			end = NO_LINK;
	fclose(file);
	return end;
}

nvmlReturn_t nvmlDeviceGetNvLinkState(nvmlDevice_t d, unsigned link, nvmlEnableState_t *active) {
	ENTER(gpu_of(d));
	int end = far_end(d, link);
	if (end == NO_LINK)
		return link == 0 ? NVML_ERROR_NOT_SUPPORTED : NVML_ERROR_INVALID_ARGUMENT;
	*active = end == LINK_DOWN ? NVML_FEATURE_DISABLED : NVML_FEATURE_ENABLED;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetNvLinkRemotePciInfo_v2(nvmlDevice_t d, unsigned link, nvmlPciInfo_t *pci) {
	ENTER(gpu_of(d));
	int end = far_end(d, link);
	if (end == LINK_TO_SWITCH)
		*pci = (nvmlPciInfo_t){.bus = 0xc0 + link % 4};
	else if (end >= 0)
		*pci = pci_of(end);
	else
		return NVML_ERROR_NOT_SUPPORTED;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetNvLinkRemoteDeviceType(nvmlDevice_t d, unsigned link, nvmlIntNvLinkDeviceType_t *type) {
	ENTER(gpu_of(d));
	int end = far_end(d, link);
	if (end == NO_LINK || end == LINK_DOWN)
		return NVML_ERROR_NOT_SUPPORTED;
	*type = end == LINK_TO_SWITCH ? NVML_NVLINK_DEVICE_TYPE_SWITCH
	        : end == LINK_TO_CPU  ? NVML_NVLINK_DEVICE_TYPE_IBMNPU
	                              : NVML_NVLINK_DEVICE_TYPE_GPU;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuFabricInfo(nvmlDevice_t d, nvmlGpuFabricInfo_t *info) {
	ENTER(gpu_of(d));
	int state = NVML_GPU_FABRIC_STATE_NOT_SUPPORTED, status = NVML_SUCCESS;
	scan(gpu_of(d), "fabric", "%d %d", &state, &status);
	*info = (nvmlGpuFabricInfo_t){.state = state, .status = status};
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuFabricInfoV(nvmlDevice_t d, nvmlGpuFabricInfoV_t *info) {
	ENTER(gpu_of(d));
	if (info->version != nvmlGpuFabricInfo_v2)
		return NVML_ERROR_ARGUMENT_VERSION_MISMATCH;
	int state = NVML_GPU_FABRIC_STATE_NOT_SUPPORTED, status = NVML_SUCCESS;
	scan(gpu_of(d), "fabric", "%d %d", &state, &status);
	*(nvmlGpuFabricInfo_v2_t *)info = (nvmlGpuFabricInfo_v2_t){.version = info->version, .state = state, .status = status};
	return NVML_SUCCESS;
}

// Events. A set follows the file xids of one GPU from the time of its registration, and has a shared
// lock on it. A line has the XID, the slice, and the GPU that the event names.

struct nvmlEventSet_st {
	FILE *xids;
};

nvmlReturn_t nvmlDeviceGetSupportedEventTypes(nvmlDevice_t d, unsigned long long *types) {
	ENTER(gpu_of(d));
	*types = nvmlEventTypeXidCriticalError | nvmlEventTypeDoubleBitEccError;
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlEventSetCreate(nvmlEventSet_t *set) {
	ENTER(HOST);
	set->handle = calloc(1, sizeof *set->handle);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlEventSetFree(nvmlEventSet_t set) {
	if (set.handle->xids != NULL)
		fclose(set.handle->xids);
	free(set.handle);
	return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceRegisterEvents(nvmlDevice_t d, unsigned long long types, nvmlEventSet_t set) {
	ENTER(gpu_of(d));
	int fd = open_fd(gpu_of(d), "xids", O_RDONLY | O_CREAT);
	if (fd >= 0) {
		lseek(fd, 0, SEEK_END);
		flock(fd, LOCK_SH);
		set.handle->xids = fdopen(fd, "r");
	}
	return NVML_SUCCESS;
}

static int next_event(FILE *xids, nvmlEventData_t *event) {
	int xid, slice, gpu;
	clearerr(xids);
	if (fscanf(xids, "%d %d %d", &xid, &slice, &gpu) != 3)
		return 0;
	*event = (nvmlEventData_t){handle(gpu, WHOLE), nvmlEventTypeXidCriticalError, xid,
	                           slice == WHOLE ? UINT32_MAX : (unsigned)slice + 1, slice == WHOLE ? UINT32_MAX : 0};
	return 1;
}

// Every wait fails while any GPU is lost: nvml.h gives this result "if a GPU has fallen off the bus".
nvmlReturn_t nvmlEventSetWait_v2(nvmlEventSet_t set, nvmlEventData_t *event, unsigned milliseconds) {
	enum { POLL_MILLISECONDS = 50 };
	ENTER(HOST);
	for (unsigned waited = 0; waited < milliseconds; waited += POLL_MILLISECONDS) {
		if (set.handle->xids != NULL && next_event(set.handle->xids, event))
			return NVML_SUCCESS;
		if (waited == 0)
			for (int gpu = count() - 1; gpu >= 0; gpu--)
				ENTER(gpu);
		usleep(POLL_MILLISECONDS * 1000);
	}
	return NVML_ERROR_TIMEOUT;
}

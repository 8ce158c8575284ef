// A stand-in for libcuda.so.1. It shows the GPUs of nvml.c, and reads the same directory. That is
// fixed as STATE_DIR when it is compiled, because jobs do not inherit variables. It also reads:
//
//   return.FUNCTION, gpuN/return.FUNCTION   a CUresult, or HANG or CRASH
//   cuda_visible                            replaces CUDA_VISIBLE_DEVICES
//   gpuN/compute_mode                       a CUcomputemode
//   context_mib                             the memory of a context without allocations
//   unfreed                                 1: the memory of a large context is never freed
//
// If the file cuda_calls exists, each call appends "FUNCTION GPU UID PID" to it.

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { HOST = -1, WHOLE = -1, HANG = -1, CRASH = -2, MAX_DEVICES = 64 };
enum { INVALID_VALUE = 1, OUT_OF_MEMORY = 2, NOT_INITIALIZED = 3, UNAVAILABLE = 46, NO_DEVICE = 100, INVALID_DEVICE = 101,
       INVALID_CONTEXT = 201, ILLEGAL_ADDRESS = 700, UNKNOWN = 999 };
enum { COMPUTE_MODE = 20, PROHIBITED = 2 };
static const unsigned long long ADDRESS = 0x7f0000200000; // does not fit into 32 bits

static struct device { int gpu, slice; } devices[MAX_DEVICES];
static int count;
static __thread struct device *current;

// scan is fscanf on a file. It changes nothing if the file is missing.
static void scan(int gpu, const char *name, const char *format, void *value) {
	char path[4096];
	if (gpu == HOST)
		snprintf(path, sizeof path, "%s/%s", STATE_DIR, name);
	else
		snprintf(path, sizeof path, "%s/gpu%d/%s", STATE_DIR, gpu, name);
	FILE *file = fopen(path, "r");
	if (file != NULL) {
		fscanf(file, format, value);
		fclose(file);
	}
}

static long number(int gpu, const char *name, long fallback) {
	scan(gpu, name, "%ld", &fallback);
	return fallback;
}

static int enter(int gpu, const char *function) {
	int log = open(STATE_DIR "/cuda_calls", O_WRONLY | O_APPEND);
	if (log >= 0) {
		dprintf(log, "%s %d %d %d\n", function, gpu, getuid(), getpid());
		close(log);
	}
	char name[128];
	snprintf(name, sizeof name, "return.%s", function);
	int result = number(HOST, name, 0) ?: number(gpu, name, 0);
	while (result == HANG)
		pause();
	if (result == CRASH)
		abort();
	return result;
}

// ENTER begins a function. It returns if the call must fail.
#define ENTER(device)                                      \
	do {                                                   \
		if (count == 0)                                    \
			return NOT_INITIALIZED;                        \
		if ((device) < 0 || (device) >= count)             \
			return INVALID_DEVICE;                         \
		int result = enter(devices[device].gpu, __func__); \
		if (result != 0)                                   \
			return result;                                 \
	} while (0)

// is_closed reports whether a filter or the file's mode hides a GPU. Its node need not exist.
static int is_closed(int gpu) {
	char text[256];
	long minor = gpu;
	snprintf(text, sizeof text, "/proc/driver/nvidia/gpus/0000:%02x:00.0/information", 0x10 + gpu);
	FILE *file = fopen(text, "r");
	if (file != NULL) {
		while (fgets(text, sizeof text, file) != NULL)
			sscanf(text, "Device Minor: %ld", &minor);
		fclose(file);
	}
	snprintf(text, sizeof text, "/dev/nvidia%ld", minor);
	int fd = open(text, O_RDWR);
	if (fd < 0)
		return errno == EPERM || errno == EACCES;
	close(fd);
	return 0;
}

static void format_uuid(struct device d, char uuid[static 64]) {
	snprintf(uuid, 64, "%s-%08lx-%04x-4000-8000-%012lx", d.slice == WHOLE ? "GPU" : "MIG",
	         number(d.gpu, "card", d.gpu), d.slice + 1, number(HOST, "serial", 0));
}

// add adds the device with a number or a UUID, or all for NULL. Numbers count the GPUs that can be opened.
static void add(const char *name) {
	for (int gpu = 0, n = 0; gpu < number(HOST, "count", 2); gpu++) {
		if (number(gpu, "lost", 0) || is_closed(gpu))
			continue;
		int slices = number(gpu, "mig", WHOLE);
		for (int slice = slices == WHOLE ? WHOLE : 0; slice == WHOLE || slice < slices; slice++) {
			char uuid[64], ordinal[16];
			format_uuid((struct device){gpu, slice}, uuid);
			snprintf(ordinal, sizeof ordinal, "%d", n++);
			if (count < MAX_DEVICES && (name == NULL || strcmp(name, uuid) == 0 || strcmp(name, ordinal) == 0))
				devices[count++] = (struct device){gpu, slice};
		}
	}
}

int cuInit(unsigned flags) {
	int result = flags != 0 ? INVALID_VALUE : enter(HOST, __func__);
	if (result != 0 || count > 0)
		return result;
	char visible[4096];
	snprintf(visible, sizeof visible, "%s", getenv("CUDA_VISIBLE_DEVICES") ?: "*");
	scan(HOST, "cuda_visible", "%4095s", visible);
	for (char *name = strtok(visible, ","); name != NULL; name = strtok(NULL, ","))
		add(*name == '*' ? NULL : name);
	return count == 0 ? NO_DEVICE : 0;
}

int cuGetErrorName(int result, const char **name) {
	*name = result == UNKNOWN ? "CUDA_ERROR_UNKNOWN" : NULL;
	return *name == NULL ? INVALID_VALUE : 0;
}

int cuDeviceGetCount(int *n) {
	ENTER(0);
	*n = count;
	return 0;
}

int cuDeviceGet(int *device, int ordinal) {
	ENTER(ordinal);
	*device = ordinal;
	return 0;
}

static int write_uuid(unsigned char *bytes, struct device d) {
	char uuid[64], *next = uuid + strlen("GPU");
	format_uuid(d, uuid);
	for (int i = 0; i < 16; i++, next += 2) {
		next += *next == '-';
		sscanf(next, "%2hhx", &bytes[i]);
	}
	return 0;
}

int cuDeviceGetUuid(unsigned char *bytes, int device) {
	ENTER(device);
	return write_uuid(bytes, (struct device){devices[device].gpu, WHOLE});
}

int cuDeviceGetUuid_v2(unsigned char *bytes, int device) {
	ENTER(device);
	return write_uuid(bytes, devices[device]);
}

int cuDeviceGetAttribute(int *value, int attribute, int device) {
	ENTER(device);
	*value = number(devices[device].gpu, "compute_mode", 0);
	return attribute == COMPUTE_MODE ? 0 : INVALID_VALUE;
}

// A process has at most one context; see contexts.c.
static struct context own;
static int own_file = -1;

static void store_context(void) { pwrite(own_file, &own, sizeof own, 0); }

static void create_context(int gpu) {
	char path[4096];
	snprintf(path, sizeof path, "%s/gpu%d/contexts/%d", STATE_DIR, gpu, getpid());
	unlink(path);
	own_file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
	fchmod(own_file, 0644); // whatever the job's umask is
	fcntl(own_file, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK});
	own = (struct context){.pid = getpid(), .mib = number(HOST, "context_mib", 520)};
	store_context();
}

static long total_mib(void) { return number(HOST, "total", DEFAULT_TOTAL_MIB) - RESERVED_MIB; }

static long free_mib(int gpu) {
	struct context all[MAX_CONTEXTS];
	long left = total_mib();
	for (int i = read_contexts(STATE_DIR, gpu, all) - 1; i >= 0; i--)
		if (all[i].live || (all[i].mib > total_mib() / 2 && number(HOST, "unfreed", 0)))
			left -= all[i].mib;
	return left;
}

int cuDevicePrimaryCtxRetain(struct device **context, int device) {
	ENTER(device);
	if (own_file < 0)
		create_context(devices[device].gpu);
	*context = &devices[device];
	return number(devices[device].gpu, "compute_mode", 0) == PROHIBITED ? UNAVAILABLE : 0;
}

int cuDevicePrimaryCtxRelease_v2(int device) {
	ENTER(device);
	return 0;
}

int cuCtxSetCurrent(struct device *context) {
	ENTER(context - devices);
	current = context;
	return 0;
}

// ENTER_CONTEXT begins a function that requires a current context.
#define ENTER_CONTEXT()             \
	do {                            \
		if (current == NULL)        \
			return INVALID_CONTEXT; \
		ENTER(current - devices);   \
	} while (0)

int cuMemGetInfo_v2(size_t *available, size_t *total) {
	ENTER_CONTEXT();
	*available = free_mib(current->gpu) << 20;
	*total = total_mib() << 20;
	return 0;
}

int cuMemAlloc_v2(unsigned long long *address, size_t bytes) {
	ENTER_CONTEXT();
	if ((long)(bytes >> 20) > free_mib(current->gpu))
		return OUT_OF_MEMORY;
	own.mib += bytes >> 20;
	store_context();
	*address = ADDRESS;
	return bytes == 0 ? INVALID_VALUE : 0;
}

int cuMemFree_v2(unsigned long long address) {
	ENTER_CONTEXT();
	return address == ADDRESS ? 0 : INVALID_VALUE;
}

// All memory contains the word that was written last.
static unsigned word;

int cuMemsetD32_v2(unsigned long long address, unsigned value, size_t n) {
	ENTER_CONTEXT();
	word = value;
	return 0;
}

int cuMemcpyDtoH_v2(unsigned *to, unsigned long long address, size_t bytes) {
	ENTER_CONTEXT();
	*to = word;
	return bytes == sizeof word ? 0 : INVALID_VALUE;
}

// A kernel is only its name. The one named fault causes XID 31, and any other takes 5 ms.
static int kernel_error;

int cuModuleLoadData(const void **module, const void *image) {
	ENTER_CONTEXT();
	*module = image;
	return 0;
}

int cuModuleGetFunction(const char **kernel, const void *module, const char *name) {
	ENTER_CONTEXT();
	*kernel = name;
	return strstr(module, name) == NULL ? INVALID_VALUE : 0;
}

int cuLaunchKernel(const char *kernel) {
	ENTER_CONTEXT();
	if (strcmp(kernel, "fault") == 0) {
		char path[4096];
		snprintf(path, sizeof path, "%s/gpu%d/xids", STATE_DIR, current->gpu);
		int xids = open(path, O_WRONLY | O_APPEND);
		dprintf(xids, "31 %d %d\n", WHOLE, current->gpu);
		close(xids);
		kernel_error = ILLEGAL_ADDRESS;
	}
	own.busy_at = milliseconds();
	store_context();
	usleep(5000);
	return 0;
}

int cuCtxSynchronize(void) {
	ENTER_CONTEXT();
	return kernel_error;
}

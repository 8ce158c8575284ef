// work is the GPU program that the hardware tests run as a job. It requires the driver's libcuda.so.1,
// but not the CUDA toolkit. It opens the first visible GPU, and runs its arguments as steps:
//
//   alloc MIB      allocates memory, and fills it with a pattern
//   cap            does the same with the fraction RC_GPU_FRACTION of the GPU's memory
//   spin SECONDS   keeps the GPU busy
//   fault          runs a kernel that writes to an invalid address
//   wait           prints ready=1, and waits for SIGUSR1
//   daemon         only as the first step: continues in a new session, and returns at the step wait
//   orphan         forks a child that keeps the GPU's files open, and kills the parent
//   save FILE      writes a file
//   exit CODE      sets the exit code
//
// It prints what it sees as NAME=NUMBER, and finally checks the pattern.

#include <dlfcn.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

// The process ends after this many seconds, even if the test that started it was killed.
enum { LIFETIME = 180 };
enum { FAILED = 1, USAGE = 2, MIB = 1 << 20, PATTERN = 0x5a17c0de };

// The driver compiles these kernels for its GPU. Ten million cycles take about 5 ms.
static const char kernels[] =
	".version 6.0\n.target sm_50\n.address_size 64\n"
	".visible .entry spin() {\n"
	"  .reg .u64 %now, %end; .reg .pred %more;\n"
	"  mov.u64 %end, %clock64; add.u64 %end, %end, 10000000;\n"
	"again:\n"
	"  mov.u64 %now, %clock64; setp.lt.u64 %more, %now, %end; @%more bra again;\n"
	"  ret;\n"
	"}\n"
	".visible .entry fault() {\n"
	"  .reg .u64 %address;\n"
	"  mov.u64 %address, 0x10000000000; st.global.u64 [%address], %address;\n"
	"  ret;\n"
	"}\n";

static void *library;

static void *find(const char *function) {
	void *f = library == NULL ? NULL : dlsym(library, function);
	if (f == NULL) {
		fprintf(stderr, "work: %s\n", dlerror());
		exit(FAILED);
	}
	return f;
}

// CU calls a function of the driver, whose parameters have the given types, and exits if it fails.
#define CU(function, types, ...)                                              \
	do {                                                                      \
		int code = ((int(*) types)find(#function))(__VA_ARGS__);              \
		if (code != 0) {                                                      \
			fprintf(stderr, "work: %s failed: error=%d\n", #function, code); \
			exit(FAILED);                                                     \
		}                                                                     \
	} while (0)

static long long milliseconds(void) {
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static size_t total;      // the GPU's memory in bytes
static uint64_t last_word; // the address of the last allocation's end; 0: none

static void open_gpu(void) {
	void *context;
	size_t available;
	library = dlopen("libcuda.so.1", RTLD_NOW);
	CU(cuInit, (unsigned), 0);
	CU(cuDevicePrimaryCtxRetain, (void **, int), &context, 0);
	CU(cuCtxSetCurrent, (void *), context);
	CU(cuMemGetInfo_v2, (size_t *, size_t *), &available, &total);
	printf("pid=%d uid=%u free=%zu\n", getpid(), getuid(), available / MIB);
}

static void allocate(size_t mib) {
	uint64_t address;
	CU(cuMemAlloc_v2, (uint64_t *, size_t), &address, mib * MIB);
	CU(cuMemsetD32_v2, (uint64_t, unsigned, size_t), address, PATTERN, mib * MIB / 4);
	CU(cuCtxSynchronize, (void));
	last_word = address + mib * MIB - 4;
	printf("allocated=%zu\n", mib);
}

static void launch(const char *name) {
	static void *module;
	void *kernel;
	if (module == NULL)
		CU(cuModuleLoadData, (void **, const void *), &module, kernels);
	CU(cuModuleGetFunction, (void **, void *, const char *), &kernel, module, name);
	CU(cuLaunchKernel, (void *, unsigned, unsigned, unsigned, unsigned, unsigned, unsigned, unsigned, void *, void **, void **),
	   kernel, 1, 1, 1, 1, 1, 1, 0, NULL, NULL, NULL);
	CU(cuCtxSynchronize, (void));
}

static void check_pattern(void) {
	unsigned word = PATTERN;
	if (last_word != 0)
		CU(cuMemcpyDtoH_v2, (void *, uint64_t, size_t), &word, last_word, sizeof word);
	if (word != PATTERN) {
		fprintf(stderr, "work: the GPU's memory has changed\n");
		exit(FAILED);
	}
}

// become_daemon returns in a child process. The parent exits once the child closes the returned pipe.
static int become_daemon(void) {
	int ends[2];
	char byte;
	if (pipe(ends) != 0)
		exit(FAILED);
	if (fork() != 0) {
		close(ends[1]);
		exit(read(ends[0], &byte, 1));
	}
	setsid();
	alarm(LIFETIME);
	return ends[1];
}

static void leave_orphan(void) {
	if (fork() != 0)
		raise(SIGKILL);
	sleep(LIFETIME);
	_exit(0);
}

static void save(const char *path) {
	FILE *file = fopen(path, "w");
	if (file == NULL || fprintf(file, "%d\n", getpid()) < 0 || fclose(file) != 0) {
		perror(path);
		exit(FAILED);
	}
}

int main(int argc, char **argv) {
	int exit_code = 0, parent = -1, received;
	sigset_t release;
	sigemptyset(&release);
	sigaddset(&release, SIGUSR1);
	sigprocmask(SIG_BLOCK, &release, NULL); // before the driver starts its threads
	alarm(LIFETIME);
	setvbuf(stdout, NULL, _IOLBF, 0);
	printf("began=%lld\n", milliseconds());

	char **next = argv + 1;
	if (argc > 1 && strcmp(*next, "daemon") == 0) {
		parent = become_daemon();
		next++;
	}
	open_gpu();
	while (*next != NULL) {
		const char *step = *next++;
		if (strcmp(step, "alloc") == 0 && *next != NULL) {
			allocate(atol(*next++));
		} else if (strcmp(step, "cap") == 0 && getenv("RC_GPU_FRACTION") != NULL) {
			allocate(atof(getenv("RC_GPU_FRACTION")) * total / MIB);
		} else if (strcmp(step, "spin") == 0 && *next != NULL) {
			for (long long end = milliseconds() + atol(*next++) * 1000; milliseconds() < end;)
				launch("spin");
		} else if (strcmp(step, "fault") == 0) {
			launch("fault");
		} else if (strcmp(step, "wait") == 0) {
			printf("ready=1\n");
			close(parent);
			parent = -1;
			sigwait(&release, &received);
		} else if (strcmp(step, "orphan") == 0) {
			leave_orphan();
		} else if (strcmp(step, "save") == 0 && *next != NULL) {
			save(*next++);
		} else if (strcmp(step, "exit") == 0 && *next != NULL) {
			exit_code = atoi(*next++);
		} else {
			fprintf(stderr, "work: cannot run the step \"%s\"\n", step);
			return USAGE;
		}
	}
	check_pattern();
	printf("ended=%lld\n", milliseconds());
	return exit_code;
}

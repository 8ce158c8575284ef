// The GPU memory of live programs, which the mocks of NVML and CUDA share.
//
// If the directory gpuN/contexts exists, each CUDA context writes a file in it, named after its pid. The
// context lasts while that file is locked. As with the driver's device files, a forked child inherits
// the lock, so it keeps the memory of a parent that has exited.

#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { RESERVED_MIB = 300, DEFAULT_TOTAL_MIB = 24576, MAX_CONTEXTS = 256 };

struct context {
	long pid, mib;
	long long busy_at; // when its last kernel ran, in milliseconds
	int live;
};

static long long milliseconds(void) {
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

// read_contexts returns the number of contexts that a GPU has or had.
static int read_contexts(const char *dir, int gpu, struct context all[static MAX_CONTEXTS]) {
	char path[4096];
	snprintf(path, sizeof path, "%s/gpu%d/contexts", dir, gpu);
	DIR *list = opendir(path);
	if (list == NULL)
		return 0;
	int n = 0;
	for (struct dirent *entry; n < MAX_CONTEXTS && (entry = readdir(list)) != NULL;) {
		struct flock lock = {.l_type = F_RDLCK};
		int fd = openat(dirfd(list), entry->d_name, O_RDONLY | O_CLOEXEC);
		if (read(fd, &all[n], sizeof all[n]) == sizeof all[n] && fcntl(fd, F_OFD_GETLK, &lock) == 0)
			all[n++].live = lock.l_type != F_UNLCK;
		close(fd);
	}
	closedir(list);
	return n;
}

// This library adds the first number in a file of offsets to the wall clock of a dynamically linked program.
// Go programs such as dockerd and restic call the vDSO directly, so it redirects the process's own copy of the vDSO.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *offset;

// shifted_gettime runs on the stack of any runtime, so it uses nothing of the C library.
static long shifted_gettime(int clock, struct timespec *now) {
	long result;
	__asm__ volatile("syscall" : "=a"(result) : "a"(SYS_clock_gettime), "D"((long)clock), "S"(now) : "rcx", "r11", "memory");
	if (result == 0 && offset != NULL && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
		now->tv_sec += *offset;
	}
	return result;
}

int gettimeofday(struct timeval *restrict out, void *restrict zone) {
	struct timespec now = {0};
	(void)zone;
	shifted_gettime(CLOCK_REALTIME, &now);
	out->tv_sec = now.tv_sec;
	out->tv_usec = now.tv_nsec / 1000;
	return 0;
}

time_t time(time_t *out) {
	struct timespec now = {0};
	shifted_gettime(CLOCK_REALTIME, &now);
	if (out != NULL) {
		*out = now.tv_sec;
	}
	return now.tv_sec;
}

// redirect_vdso fails in a process whose sandbox forbids memory that is both writable and executable.
static int redirect_vdso(void) {
	void *vdso = dlopen("linux-vdso.so.1", RTLD_NOW | RTLD_NOLOAD);
	unsigned char *entry = vdso == NULL ? NULL : dlsym(vdso, "__vdso_clock_gettime");
	Dl_info mapping;
	if (entry == NULL || dladdr(entry, &mapping) == 0) {
		return -1;
	}
	const size_t vdso_size = 8192; // The kernel changes the protection only for the whole mapping.
	if (mprotect(mapping.dli_fbase, vdso_size, PROT_READ | PROT_WRITE | PROT_EXEC) != 0) {
		return -1;
	}
	unsigned char jump[12] = {0x48, 0xb8, [10] = 0xff, 0xe0}; // mov rax, TARGET; jmp rax
	uintptr_t target = (uintptr_t)shifted_gettime;
	memcpy(jump + 2, &target, sizeof target);
	memcpy(entry, jump, sizeof jump);
	return 0;
}

__attribute__((constructor)) static void install(void) {
	if (strcmp(program_invocation_short_name, "find") == 0) {
		return; // It compares the time with those of files, which stay real.
	}
	const char *path = getenv("SHIFTED_CLOCK");
	int file = open(path != NULL ? path : "/.clock/offsets", O_RDONLY | O_CLOEXEC);
	if (file < 0) {
		return;
	}
	void *offsets = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
	close(file);
	if (offsets != MAP_FAILED && redirect_vdso() == 0) {
		offset = offsets;
	}
}

/* Preloaded into a program, shows it another time of day, which can be set
 * while it runs as `date -s` would do it: clock_gettime() and its like, and the
 * waits that end at a time of day, which the kernel reckons anew when the clock
 * is set. The monotonic clock is as it is.
 *
 * The file that KV739_TEST_CLOCK names has the difference: 8 bytes, signed
 * nanoseconds, native order. It is mapped, so a write is seen at once.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))
#define SECOND 1000000000ll
/* A wait looks so often whether the clock was set. */
#define SLICE 20000000ll

static volatile int64_t *difference;

__attribute__((constructor)) static void open_clock(void) {
  const char *path = getenv("KV739_TEST_CLOCK");
  int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (fd < 0) return;
  void *at = mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);
  if (at != MAP_FAILED) difference = at;
  close(fd);
}

static int (*real_gettime)(clockid_t, struct timespec *);
static long (*real_syscall)(long, ...);

__attribute__((constructor)) static void find_real(void) {
  real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  real_syscall = dlsym(RTLD_NEXT, "syscall");
}

static int64_t nanos(const struct timespec *time) {
  return time->tv_sec * SECOND + time->tv_nsec;
}

static struct timespec spec(int64_t time) {
  struct timespec result = {time / SECOND, time % SECOND};
  return result;
}

static int64_t now(clockid_t clock) {
  struct timespec time;
  if (real_gettime == NULL) find_real();
  real_gettime(clock, &time);
  const int shown = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  return nanos(&time) + (shown && difference != NULL ? *difference : 0);
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *time) {
  if (clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE) {
    if (real_gettime == NULL) find_real();
    return real_gettime(clock, time);
  }
  *time = spec(now(clock));
  return 0;
}

EXPORT int gettimeofday(struct timeval *restrict time, void *restrict zone) {
  (void)zone;
  const int64_t at = now(CLOCK_REALTIME);
  time->tv_sec = at / SECOND;
  time->tv_usec = at % SECOND / 1000;
  return 0;
}

EXPORT time_t time(time_t *time) {
  const time_t at = now(CLOCK_REALTIME) / SECOND;
  if (time != NULL) *time = at;
  return at;
}

/* End of the next slice of a wait until `deadline`, by the monotonic clock;
 * 0: the time has come. */
static int64_t slice_end(int64_t deadline) {
  const int64_t left = deadline - now(CLOCK_REALTIME);
  if (left <= 0) return 0;
  return now(CLOCK_MONOTONIC) + (left < SLICE ? left : SLICE);
}

static long wait_until(long word, long operation, long value, int64_t deadline,
                       long bits) {
  while (1) {
    const int64_t end = slice_end(deadline);
    if (end == 0) {
      errno = ETIMEDOUT;
      return -1;
    }
    const struct timespec until = spec(end);
    const long result =
        real_syscall(SYS_futex, word, operation & ~FUTEX_CLOCK_REALTIME, value,
                     &until, NULL, bits);
    if (result == 0 || errno != ETIMEDOUT) return result;
  }
}

EXPORT long syscall(long number, ...) {
  long a[6];
  va_list arguments;
  va_start(arguments, number);
  for (int i = 0; i < 6; ++i) a[i] = va_arg(arguments, long);
  va_end(arguments);
  if (real_syscall == NULL) find_real();
  if (number == SYS_futex && a[3] != 0 && (a[1] & FUTEX_CLOCK_REALTIME) &&
      (a[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET) {
    return wait_until(a[0], (int)a[1], a[2],
                      nanos((const struct timespec *)a[3]), a[5]);
  }
  return real_syscall(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* Of a condition whose clock is the time of day: a deadline of the monotonic
 * clock is a small number. Ends early and says nothing, as any wait may. */
EXPORT int pthread_cond_timedwait(pthread_cond_t *restrict condition,
                                  pthread_mutex_t *restrict mutex,
                                  const struct timespec *restrict deadline) {
  if (nanos(deadline) < 1000000000 * SECOND) {
    return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, deadline);
  }
  const int64_t end = slice_end(nanos(deadline));
  if (end == 0) return ETIMEDOUT;
  const struct timespec until = spec(end);
  const int result =
      pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, &until);
  return result == ETIMEDOUT ? 0 : result;
}

// Moves the wall clock and the monotonic clock of this process and of all its descendants, with a
// preloaded library. To the processes, a move looks like a pause of the whole machine.
import { writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { Unavailable } from "../../../bench/conditions/unavailable.ts";
import { compileC } from "../../../bench/harness/compileC.ts";
import { removeDir } from "../../../bench/harness/tempDir.ts";

export const hourMs = 3_600_000;
export const dayMs = 24 * hourMs;

/** Every process maps the file with the offset in seconds, so all see a move at the same time. */
const source = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define ORIGINAL(name) static __typeof__(name) *original; \\
  if (!original) original = dlsym(RTLD_NEXT, #name)

static const int none;
static const volatile int *offset = &none;

__attribute__((constructor)) static void map_offset(void) {
  int file = open(getenv("SOAK_CLOCK"), O_RDONLY);
  if (file < 0) return;
  offset = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  ORIGINAL(clock_gettime);
  int result = original(clock, now);
  int is_cpu = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
  if (result == 0 && !is_cpu) now->tv_sec += *offset;
  return result;
}

int gettimeofday(struct timeval *now, void *zone) {
  ORIGINAL(gettimeofday);
  int result = original(now, zone);
  now->tv_sec += *offset;
  return result;
}

time_t time(time_t *copy) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (copy) *copy = now.tv_sec;
  return now.tv_sec;
}

/* The kernel compares these deadlines with the real clock. */
int pthread_cond_timedwait(pthread_cond_t *c, pthread_mutex_t *m, const struct timespec *end) {
  ORIGINAL(pthread_cond_timedwait);
  return original(c, m, &(struct timespec){ end->tv_sec - *offset, end->tv_nsec });
}

int pthread_cond_clockwait(pthread_cond_t *c, pthread_mutex_t *m, clockid_t clock,
                           const struct timespec *end) {
  ORIGINAL(pthread_cond_clockwait);
  return original(c, m, clock, &(struct timespec){ end->tv_sec - *offset, end->tv_nsec });
}

/* A backup removes partial files that look old. Other files must not seem to change at a move. */
long syscall(long number, ...) {
  ORIGINAL(syscall);
  long a[6];
  va_list list;
  va_start(list, number);
  for (int i = 0; i < 6; i++) a[i] = va_arg(list, long);
  va_end(list);

  long result = original(number, a[0], a[1], a[2], a[3], a[4], a[5]);
  if (number == SYS_statx && result == 0 && strstr((char *)a[1], "/.partial/")) {
    ((struct statx *)a[4])->stx_mtime.tv_sec += *offset;
  }
  return result;
}
`;

export class MovedClock {
  readonly #file: string;
  readonly #startMs = performance.now();
  #offsetSec = 0;

  private constructor(file: string) {
    this.#file = file;
  }

  /**
   * Without the library, this process first starts again with it, so call this before all else.
   * @throws {Unavailable}
   */
  static install(): MovedClock {
    const installed = process.env.SOAK_CLOCK;
    if (installed !== undefined) {
      process.on("exit", () => removeDir(dirname(installed)));
      return new MovedClock(installed);
    }

    const library = compileC("clock.so", source, ["-shared", "-fPIC", "-O2"]);
    if (library === undefined || process.platform !== "linux" || process.execve === undefined) {
      throw new Unavailable("moving the clock requires Linux and a C compiler (cc)");
    }
    const file = `${library}.offset`;
    writeFileSync(file, Int32Array.of(0));
    const env = { ...process.env, LD_PRELOAD: library, SOAK_CLOCK: file };
    return process.execve(process.execPath, process.argv, env);
  }

  /** The real time since the installation. */
  get realSec(): number {
    return (performance.now() - this.#startMs) / 1000 - this.#offsetSec;
  }

  /** Every pending timeout of up to this length expires, so no request may be in progress. */
  advance(ms: number): void {
    this.#offsetSec += Math.round(ms / 1000);
    writeFileSync(this.#file, Int32Array.of(this.#offsetSec), { flag: "r+" });
  }
}

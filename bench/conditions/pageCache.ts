// Keeps the members' stores out of the page cache, as if they were much larger than the memory.
// Other files stay cached. Requires Linux 5.10, root and a C compiler.
import { realpathSync } from "node:fs";
import { Child } from "../harness/child.ts";
import { compileC } from "../harness/compileC.ts";
import { Unavailable } from "./unavailable.ts";

const firstEvictionMsMax = 120_000;

/**
 * Usage: evict DIRECTORY/ PID... Both servers map their store, and the kernel ignores
 * POSIX_FADV_DONTNEED for mapped pages, so the pages are first taken from the process.
 */
const source = String.raw`
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* Smaller mappings are lock files. */
#define STORE_BYTES_MIN (1UL << 20)
#define STEP_BYTES (64UL << 20)
/* A member that is not idle reads some pages again at once. */
#define CACHED_BYTES_IGNORED (4UL << 20)
#define ATTEMPTS_MAX 10

static int is_first = 1;

static void fail(const char *reason) {
  printf("failed: %s\n", reason);
  exit(1);
}

static size_t cached_bytes(int file, size_t size) {
  size_t page = getpagesize(), pages = (size + page - 1) / page, cached = 0;
  unsigned char *states = malloc(pages);
  void *map = mmap(NULL, size, PROT_READ, MAP_SHARED, file, 0);
  if (!states || map == MAP_FAILED || mincore(map, size, states) != 0) fail("mincore failed");
  for (size_t i = 0; i < pages; i++) cached += states[i] & 1;
  munmap(map, size);
  free(states);
  return cached * page;
}

static void evict_range(int process, int file, size_t from, size_t to) {
  for (; from < to; from += STEP_BYTES) {
    struct iovec range = { (void *)from, to - from < STEP_BYTES ? to - from : STEP_BYTES };
    if (syscall(SYS_process_madvise, process, &range, 1, MADV_PAGEOUT, 0) < 0 && is_first)
      fail("process_madvise failed; it requires root and Linux 5.10");
  }
  posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
}

/* The first eviction also writes the dirty pages, and checks that it had an effect. */
static void evict_file(int process, int file, size_t from, size_t to) {
  struct stat status;
  if (fstat(file, &status) != 0 || status.st_size == 0) return;
  size_t size = status.st_size;
  if (to - from > size) to = from + size;
  if (!is_first) return evict_range(process, file, from, to);
  for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    fdatasync(file);
    evict_range(process, file, from, to);
    if (cached_bytes(file, size) <= CACHED_BYTES_IGNORED + size / 10) return;
    usleep(100000);
  }
  fail("the store stays in the page cache");
}

static void evict_process(const char *directory, int pid) {
  char line[8192];
  int stores = 0, process = syscall(SYS_pidfd_open, pid, 0);
  snprintf(line, sizeof line, "/proc/%d/maps", pid);
  FILE *maps = fopen(line, "r");
  while (maps && fgets(line, sizeof line, maps)) {
    size_t from, to;
    line[strcspn(line, "\n")] = 0;
    char *path = strchr(line, '/');
    if (!path || strncmp(path, directory, strlen(directory)) != 0) continue;
    if (sscanf(line, "%zx-%zx", &from, &to) != 2 || to - from < STORE_BYTES_MIN) continue;
    int file = open(path, O_RDONLY);
    if (file < 0) continue;
    evict_file(process, file, from, to);
    close(file);
    stores++;
  }
  if (maps) fclose(maps);
  close(process);
  if (is_first && stores == 0) fail("a member has no mapped store");
}

int main(int count, char **arguments) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  for (;; is_first = 0, sleep(1)) {
    for (int i = 2; i < count; i++) evict_process(arguments[1], atoi(arguments[i]));
    if (is_first) puts("evicted");
    fflush(stdout);
  }
}
`;

/**
 * Evicts the files under `folder` that these processes have mapped. Repeats that once a second
 * until disposal, since a load would soon have read a small store back.
 *
 * @throws {Unavailable}
 */
export async function keepEvicting(
  folder: string,
  pids: readonly number[],
): Promise<AsyncDisposable & { readonly pid: number }> {
  const command = compileC("evict", source);
  if (command === undefined) {
    throw new Unavailable("evicting the stores requires Linux and a C compiler (cc)");
  }

  const child = new Child({ command, args: [`${realpathSync(folder)}/`, ...pids.map(String)] });
  const stop = () => child.kill9();
  try {
    const pattern = /^(?:evicted|failed: (.*))$/;
    const [, reason] = await child.line({ pattern, timeoutMs: firstEvictionMsMax });
    if (reason !== undefined) throw new Unavailable(`cannot evict the stores: ${reason}`);
  } catch (error) {
    await stop();
    throw error;
  }

  return { pid: child.pid, [Symbol.asyncDispose]: stop };
}

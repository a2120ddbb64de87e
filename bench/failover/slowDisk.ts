// Delays the disk syncs of one process, without root privileges. Requires Linux and a C compiler.
import { spawnSync } from "node:child_process";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Environment } from "../harness/child.ts";
import { compileC } from "../harness/compileC.ts";
import { tempDir } from "../harness/tempDir.ts";

/** Go bypasses libc, so the preloaded library intercepts the system calls with seccomp. */
const source = `
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int listener;
static const char *control;

static double delay_ms(int descriptor) {
  double ms = 0;
  char part[256] = "", link[64], path[4096] = "";
  FILE *file = fopen(control, "re");
  if (file) { if (fscanf(file, "%lf %255s", &ms, part) < 1) ms = 0; fclose(file); }
  if (!*part) return ms;
  snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, part) ? ms : 0;
}

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static void *delay_syncs(void *unused) {
  sigset_t signals;
  sigfillset(&signals);
  pthread_sigmask(SIG_BLOCK, &signals, NULL);
  for (;;) {
    struct seccomp_notif request = { 0 };
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request) != 0) continue;
    /* The delay is read again every 50 ms, so that a lower one releases a waiting sync. */
    for (double start = now_ms(), left; (left = start + delay_ms(request.data.args[0]) - now_ms()) > 0;)
      usleep(1000 * (left < 50 ? left : 50));
    struct seccomp_notif_resp response = { request.id, 0, 0, SECCOMP_USER_NOTIF_FLAG_CONTINUE };
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
  }
}

__attribute__((constructor)) static void install(void) {
  struct sock_filter rules[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
    BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog program = { sizeof rules / sizeof *rules, rules };
  control = getenv("BENCH_SYNC_DELAY_FILE");
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
  pthread_t thread;
  for (int i = 0; listener >= 0 && i < 8; i++) pthread_create(&thread, NULL, delay_syncs, NULL);
  if (listener >= 0) fputs("sync delay installed\\n", stderr);
}
`;

/** @returns the path of the library; undefined if this machine cannot build it. */
export const buildSlowDisk = (): string | undefined =>
  compileC("slow-disk.so", source, ["-shared", "-fPIC", "-pthread"]);

export class SlowDisks {
  readonly #folder = tempDir();

  /** Whether a process with these variables can be slowed. A static binary cannot. */
  supports(executable: string, library: string): boolean {
    const env = { ...process.env, ...this.environment(0, library) };
    const { stderr } = spawnSync(executable, ["--version"], { env });
    return `${stderr}`.includes("sync delay installed");
  }

  environment(member: number, library: string): Environment {
    return { LD_PRELOAD: library, BENCH_SYNC_DELAY_FILE: join(this.#folder, `${member}`) };
  }

  /** @param pathPart delays only the files whose path contains this text. */
  setDelay(member: number, ms: number, pathPart = ""): void {
    const next = join(this.#folder, "next");
    writeFileSync(next, `${ms} ${pathPart}`);
    renameSync(next, join(this.#folder, `${member}`));
  }
}

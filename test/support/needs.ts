// What tests need from the system. Each `no…` is the reason for skipping a test, or false.

import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { testFileOf } from "./paths.ts";

export const noProc = !existsSync("/proc/self/stat") && "needs /proc";
export const noDevFull = !existsSync("/dev/full") && "needs /dev/full";

/** macOS has only 127.0.0.1. */
export async function noLoopbackReason(): Promise<string | false> {
  const server = createServer().listen(0, "127.0.0.2");
  try {
    await once(server, "listening");
    return false;
  } catch {
    return "needs loopback addresses other than 127.0.0.1";
  } finally {
    server.close();
  }
}

/**
 * For a file with a process of its own, whose setup has the need too. Given a reason, it reports
 * one skipped test and ends the process.
 */
export async function skipFileFor(reason: string | false): Promise<void> {
  if (reason === false) return;
  void test(`all tests of ${testFileOf(process.argv[1] ?? "")}`, { skip: reason });
  // node:test completes its report at this event.
  await once(process, "beforeExit");
  await sleep(1);
  await once(process, "beforeExit");
  process.exit(0);
}

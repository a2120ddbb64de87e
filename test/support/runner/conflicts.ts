// Determines which test files must not run at the same time. When the machine gains or loses an
// address, Chromium cancels its requests with ERR_NETWORK_CHANGED, including requests to loopback.
// Each `Lab` adds an address when it starts, and removes it when it ends.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { projectRoot } from "../paths.ts";

export interface NetworkUse {
  readonly changesAddresses: boolean;
  readonly usesBrowser: boolean;
}

const labStart = /\bLab\.start\(/;
const browserImport = /^import .*\blaunch\b.*\/browser\.ts";$/m;

/** @param paths the test files of one process. */
export function networkUseOf(paths: readonly string[]): NetworkUse {
  const texts = paths.map((path) => readFileSync(resolve(projectRoot, path), "utf8"));
  return {
    changesAddresses: texts.some((text) => labStart.test(text)),
    usesBrowser: texts.some((text) => browserImport.test(text)),
  };
}

/** Runs all items, up to `jobs` at a time. They start in order, unless a conflict delays one. */
export async function runWithoutConflicts<T extends NetworkUse>(
  items: readonly T[],
  jobs: number,
  run: (item: T) => Promise<void>,
): Promise<void> {
  const waiting = new Set(items);
  const running = new Map<T, Promise<unknown>>();
  const mayStart = (item: T): boolean =>
    running.size < jobs && ![...running.keys()].some((other) => conflicts(item, other));

  while (waiting.size > 0 || running.size > 0) {
    for (const item of waiting) {
      if (!mayStart(item)) continue;

      const ended = run(item).then(() => running.delete(item));
      waiting.delete(item);
      running.set(item, ended);
    }
    await Promise.race(running.values());
  }
}

function conflicts(a: NetworkUse, b: NetworkUse): boolean {
  return (a.changesAddresses && b.usesBrowser) || (a.usesBrowser && b.changesAddresses);
}

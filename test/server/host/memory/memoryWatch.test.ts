import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { MemoryAccounts } from "../../../../src/base/memory/memoryAccounts.ts";
import { silentLog } from "../../../../src/base/ports.ts";
import {
  computeMemoryBudget,
  lastReadContents,
} from "../../../../src/server/host/memory/memoryLimit.ts";
import { watchMemory } from "../../../../src/server/host/memory/memoryWatch.ts";
import { clientMemory } from "../../../protocol/http2/memoryHost.ts";

const mib = 2 ** 20;

/** One of two members in a control group with 1 GiB. */
function watched(t: TestContext, configuredBytes = 0) {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const file = join(tempDir(), "memory.max");
  writeFileSync(file, `${1024 * mib}\n`);
  const read = lastReadContents();
  const system = {
    read: (path: string) => (path === "/sys/fs/cgroup/memory.max" ? read(file) : ""),
    machineBytes: () => 8192 * mib,
    heapBytes: () => 512 * mib,
  };

  const warnings: string[] = [];
  const host = {
    memory: new MemoryAccounts(computeMemoryBudget(2, configuredBytes, system)),
    clientMemory: clientMemory(),
    connectionsMax: 1,
    log: { ...silentLog, warn: (text: string) => void warnings.push(text) },
  };
  t.after(watchMemory(host, system));

  /** @param text undefined removes the file. */
  const budgetMibWith = (text: string | undefined): number => {
    if (text === undefined) rmSync(file);
    else writeFileSync(file, text);
    t.mock.timers.tick(5_000);
    return host.memory.budget.bytes / mib;
  };
  return { host, warnings, budgetMibWith };
}

test("a member follows a changed limit in both directions", (t) => {
  const { host, budgetMibWith } = watched(t);

  assert.equal(budgetMibWith(`${512 * mib}\n`), 256);
  assert.equal(host.memory.limits.indexBytes, 48 * mib);

  assert.equal(budgetMibWith(`${2048 * mib}\n`), 1024);
  assert.equal(host.memory.limits.indexBytes, 304 * mib);

  assert.equal(budgetMibWith("max\n"), 4096);
});

test("a limit still applies while its file cannot be read", (t) => {
  const { budgetMibWith } = watched(t);

  assert.equal(budgetMibWith(""), 512);
  assert.equal(budgetMibWith(undefined), 512);
  assert.equal(budgetMibWith(`${512 * mib}\n`), 256);
});

test("a configured budget does not follow the limit", (t) => {
  assert.equal(watched(t, 600 * mib).budgetMibWith(`${512 * mib}\n`), 300);
});

test("a long wait for the memory of responses is logged", (t) => {
  const { host, warnings } = watched(t);

  t.mock.timers.tick(5_000);
  assert.equal(warnings.length, 0);

  host.clientMemory.responses.longestWaitMs = 11_000;
  t.mock.timers.tick(5_000);
  assert.deepEqual(warnings, ["large responses wait until slow clients have read theirs"]);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  computeMemoryBudget,
  type MemorySystem,
} from "../../../../src/server/host/memory/memoryLimit.ts";

const mib = 2 ** 20;
const noLimitV1 = "9223372036854771712\n";

const systemWith = (files: Readonly<Record<string, string>>): MemorySystem => ({
  read: (path) => files[path] ?? "",
  machineBytes: () => 8192 * mib,
  heapBytes: () => 2048 * mib,
});

const groups: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "a parent in cgroup v2": {
    "/proc/self/cgroup": "0::/pod/member\n",
    "/sys/fs/cgroup/pod/member/memory.max": "max\n",
    "/sys/fs/cgroup/pod/memory.max": `${300 * mib}\n`,
  },
  "memory.high in a container with cgroup v2": {
    "/proc/self/cgroup": "0::/\n",
    "/sys/fs/cgroup/memory.max": `${400 * mib}\n`,
    "/sys/fs/cgroup/memory.high": `${300 * mib}\n`,
  },
  "a parent in cgroup v1": {
    "/proc/self/cgroup": "5:cpu:/other\n4:memory:/pod/member\n0::/\n",
    "/sys/fs/cgroup/memory/pod/member/memory.limit_in_bytes": noLimitV1,
    "/sys/fs/cgroup/memory/pod/memory.limit_in_bytes": `${300 * mib}\n`,
  },
  "a parent that a container with cgroup v1 cannot see": {
    "/proc/self/cgroup": "4:memory:/docker/1\n",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes": noLimitV1,
    "/sys/fs/cgroup/memory/memory.stat": `cache 1\nhierarchical_memory_limit ${300 * mib}\n`,
  },
};

for (const [name, files] of Object.entries(groups)) {
  test(`the memory budget follows the limit of ${name}`, () => {
    const { bytes, source } = computeMemoryBudget(1, 0, systemWith(files));
    assert.deepEqual({ bytes, source }, { bytes: 300 * mib, source: "control group" });
  });
}

test("without a lower limit, the members of a process divide the machine's memory", () => {
  const unlimited = {
    "/proc/self/cgroup": "4:memory:/\n",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes": noLimitV1,
  };

  for (const files of [{}, unlimited]) {
    assert.deepEqual(computeMemoryBudget(4, 0, systemWith(files)), {
      bytes: 2048 * mib,
      source: "machine",
      members: 4,
      heapBytes: 2048 * mib,
    });
  }
});

test("a configured memory budget replaces the limit of the control group", () => {
  const system = systemWith(groups["a parent in cgroup v2"] ?? {});
  const { bytes, source } = computeMemoryBudget(2, 1024 * mib, system);
  assert.deepEqual({ bytes, source }, { bytes: 512 * mib, source: "setting" });
});

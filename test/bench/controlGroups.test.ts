// Control groups of both versions, against a model of the kernel's rules.
import assert from "node:assert/strict";
import { basename, dirname } from "node:path";
import { test } from "node:test";
import { ControlGroups, type KernelFiles } from "../../bench/conditions/controlGroups.ts";
import { Unavailable } from "../../bench/conditions/unavailable.ts";

const limits = { cores: 0.25, disk: { device: "8:0", readsPerSec: 3_000, writeBytesPerSec: 40e6 } };
const name = `quorlet-bench-${process.pid}`;
const scope = "/sys/fs/cgroup/run.scope";

const fail = (code: string): never => {
  throw Object.assign(new Error(code), { code });
};

class Kernel implements KernelFiles {
  readonly directories = new Set<string>();
  readonly settings = new Map<string, string>();
  /** The group of each process, and the controllers that `scope` enables for its children. */
  readonly processes = new Map([[`${process.pid}`, scope]]);
  readonly enabled = new Set<string>();
  isWritable = true;
  readonly #files: Readonly<Record<string, string>>;

  constructor(membership: string, mounts: string) {
    this.#files = {
      "/proc/self/cgroup": membership,
      "/proc/self/mountinfo": mounts,
      [`${scope}/cgroup.controllers`]: "cpu io memory\n",
    };
  }

  read(path: string): string {
    if (path === `${scope}/cgroup.subtree_control`) return [...this.enabled].join(" ");
    if (basename(path) === "cgroup.procs") return this.#processesIn(dirname(path)).join("\n");
    return this.#files[path] ?? fail("ENOENT");
  }

  write(path: string, text: string): void {
    if (basename(path) === "cgroup.procs") {
      if (dirname(path) === scope && this.enabled.size > 0) fail("EBUSY");
      this.processes.set(text, dirname(path));
    } else if (path !== `${scope}/cgroup.subtree_control`) {
      this.settings.set(path, text);
    } else if (text.startsWith("-")) {
      this.enabled.delete(text.slice(1));
    } else if (this.#processesIn(scope).length > 0) {
      fail("EBUSY");
    } else {
      this.enabled.add(text.slice(1));
    }
  }

  mkdir(path: string): void {
    if (!this.isWritable) fail("EACCES");
    this.directories.add(path);
  }

  rmdir(path: string): void {
    if (this.#processesIn(path).length > 0) fail("EBUSY");
    this.directories.delete(path);
  }

  #processesIn(group: string): readonly string[] {
    return [...this.processes].filter(([, own]) => own === group).map(([pid]) => pid);
  }
}

/** As in a container, whose mounts start at its own group. */
const version1 = () =>
  new Kernel(
    "4:memory:/pod\n3:cpuset:/\n2:cpu,cpuacct:/pod/app\n1:blkio:/pod\n0::/\n",
    `30 25 0:26 / /sys/fs/cgroup/unified rw shared:5 - cgroup2 cgroup2 rw
31 25 0:27 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset
32 25 0:28 /pod /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct
33 25 0:29 /pod /sys/fs/cgroup/blkio rw - cgroup cgroup rw,blkio
34 25 0:30 /pod /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n`,
  );

const version2 = () =>
  new Kernel("0::/run.scope\n", "30 25 0:26 / /sys/fs/cgroup rw shared:5 - cgroup2 cgroup2 rw\n");

test("version 1: the groups are created under those of this process, and removed", () => {
  const kernel = version1();

  const group = new ControlGroups(kernel).create(limits);
  assert.deepEqual(Object.fromEntries(kernel.settings), {
    [`/sys/fs/cgroup/cpu/app/${name}-1/cpu.cfs_period_us`]: "100000",
    [`/sys/fs/cgroup/cpu/app/${name}-1/cpu.cfs_quota_us`]: "25000",
    [`/sys/fs/cgroup/blkio/${name}-1/blkio.throttle.read_iops_device`]: "8:0 3000",
    [`/sys/fs/cgroup/blkio/${name}-1/blkio.throttle.read_bps_device`]: "8:0 0",
    [`/sys/fs/cgroup/blkio/${name}-1/blkio.throttle.write_bps_device`]: "8:0 40000000",
  });

  group[Symbol.dispose]();
  assert.deepEqual([...kernel.directories], []);
});

test("version 2: this process moves to a child group, and its own group is restored", () => {
  const kernel = version2();
  const groups = new ControlGroups(kernel);

  groups.create(limits).add(0);
  groups.create({ cores: 2 });
  assert.deepEqual(Object.fromEntries(kernel.settings), {
    [`${scope}/${name}-1/cpu.max`]: "25000 100000",
    [`${scope}/${name}-1/io.max`]: "8:0 riops=3000 rbps=max wbps=40000000",
    [`${scope}/${name}-2/cpu.max`]: "200000 100000",
  });
  assert.deepEqual([...kernel.enabled], ["cpu", "io"]);
  assert.equal(kernel.processes.get("0"), `${scope}/${name}-1`);

  kernel.processes.delete("0");
  groups[Symbol.dispose]();
  assert.deepEqual([...kernel.directories], []);
  assert.deepEqual([...kernel.enabled], []);
  assert.deepEqual([...kernel.processes.values()], [scope]);
});

test("a memory limit also disables swap, in both versions", () => {
  const settings = [version1(), version2()].flatMap((kernel) => {
    new ControlGroups(kernel).create({ memoryBytes: 1_000 });
    return [...kernel.settings];
  });

  assert.deepEqual(Object.fromEntries(settings), {
    [`/sys/fs/cgroup/memory/${name}-1/memory.limit_in_bytes`]: "1000",
    [`/sys/fs/cgroup/memory/${name}-1/memory.swappiness`]: "0",
    [`${scope}/${name}-1/memory.max`]: "1000",
    [`${scope}/${name}-1/memory.swap.max`]: "0",
  });
});

test("a shared, read-only or missing group makes the limit unavailable, and nothing changes", () => {
  const shared = version2();
  const readOnly = version1();
  shared.processes.set("0", scope);
  readOnly.isWritable = false;

  for (const [kernel, reason] of [
    [shared, /systemd-run --scope/],
    [readOnly, /root and a writable/],
    [new Kernel("0::/\n", ""), /no control group with the cpu controller/],
  ] as const) {
    assert.throws(
      () => new ControlGroups(kernel).create(limits),
      (error) => error instanceof Unavailable && reason.test(error.message),
    );
    assert.deepEqual([...kernel.directories], []);
    assert.deepEqual([...kernel.enabled], []);
  }
});

// Limits the CPU time, memory and disk I/O of processes with Linux control groups, version 1 or 2.
// Every group is created under the group of this process, so that its limits still apply.
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { errorCode, errorMessage } from "../../src/base/builtins.ts";
import { Unavailable } from "./unavailable.ts";

export interface Limits {
  readonly cores?: number | undefined;
  readonly memoryBytes?: number | undefined;
  readonly disk?: DiskLimits | undefined;
}

interface DiskLimits {
  /** MAJOR:MINOR of a whole disk. */
  readonly device: string;
  readonly readsPerSec?: number | undefined;
  readonly readBytesPerSec?: number | undefined;
  /** Version 1 limits what a process's syncs write, but not the kernel's background writeback. */
  readonly writeBytesPerSec?: number | undefined;
}

export interface ControlGroup extends Disposable {
  /** A process that writes its ID to these files is limited before it starts another program. */
  readonly processFiles: readonly string[];
  add(pid: number): void;
  /** The group must have been created with a CPU limit. Pass undefined to remove the limit. */
  setCores(cores: number | undefined): void;
  /** The group must have been created with a memory limit. */
  setMemory(memoryBytes: number): void;
}

/** The kernel's files. Tests replace them. */
export interface KernelFiles {
  read(path: string): string;
  write(path: string, text: string): void;
  mkdir(path: string): void;
  rmdir(path: string): void;
}

const limitByController = { cpu: "cores", memory: "memoryBytes", io: "disk" } as const;
type Controller = keyof typeof limitByController;

interface Hierarchy {
  readonly version: 1 | 2;
  /** The directory of the group in which this process started. */
  readonly parent: string;
}

/** The default of the kernel, Docker and Kubernetes. */
const periodUs = 100_000;
/** A group is busy until its killed processes have ended. */
const removal = { attemptsMax: 500, pauseMs: 10 };

const kernelFiles: KernelFiles = {
  read: (path) => readFileSync(path, "utf8"),
  write: (path, text) => writeFileSync(path, text, { flag: "r+" }),
  mkdir: (path) => void mkdirSync(path),
  rmdir: (path) => rmdirSync(path),
};

export class ControlGroups implements Disposable {
  readonly #files: KernelFiles;
  readonly #name = `quorlet-bench-${process.pid}`;
  readonly #groups = new Set<ControlGroup>();
  /** Reverts the changes to a version 2 parent, when run in reverse order. */
  readonly #undo: (() => void)[] = [];
  /** The contents of /proc/self/cgroup before this process moved to another group. */
  #membership: string | undefined;
  #hasMoved = false;
  #created = 0;

  constructor(files = kernelFiles) {
    this.#files = files;
  }

  /** @throws {Unavailable} */
  create(limits: Limits): ControlGroup {
    this.#created++;
    const name = `${this.#name}-${this.#created}`;
    const directories = new Set<string>();
    const change = (controller: Controller, changed: Limits): void => {
      const { version, parent } = this.#findHierarchy(controller);
      for (const [file, text] of buildSettings(controller, version, changed)) {
        this.#set(join(parent, name, file), text);
      }
    };

    const group: ControlGroup = {
      get processFiles() {
        return [...directories].map((path) => join(path, "cgroup.procs"));
      },
      add: (pid) => {
        for (const path of group.processFiles) this.#files.write(path, `${pid}`);
      },
      setCores: (cores) => change("cpu", { cores }),
      setMemory: (memoryBytes) => change("memory", { memoryBytes }),
      [Symbol.dispose]: () => {
        if (this.#groups.delete(group)) {
          for (const path of directories) this.#remove(path);
        }
      },
    };
    this.#groups.add(group);

    try {
      for (const controller of ["cpu", "memory", "io"] as const) {
        if (limits[limitByController[controller]] === undefined) continue;

        const { version, parent } = this.#findHierarchy(controller);
        if (version === 2) this.#enable(controller, parent);
        const path = join(parent, name);
        if (!directories.has(path)) this.#files.mkdir(path);
        directories.add(path);
        change(controller, limits);
      }
      return group;
    } catch (cause) {
      group[Symbol.dispose]();
      if (cause instanceof Unavailable) throw cause;

      const isDenied = ["EACCES", "EPERM", "EROFS"].includes(`${errorCode(cause)}`);
      const reason = isDenied
        ? "root and a writable /sys/fs/cgroup are required"
        : errorMessage(cause);
      throw new Unavailable(`cannot create a control group: ${reason}`, { cause });
    }
  }

  /** The version of the groups that limit memory. @throws {Unavailable} */
  get memoryVersion(): 1 | 2 {
    return this.#findHierarchy("memory").version;
  }

  /** Removes all groups. Their processes must have been killed. */
  [Symbol.dispose](): void {
    for (const group of [...this.#groups]) group[Symbol.dispose]();

    for (const undo of this.#undo.splice(0).reverse()) {
      try {
        undo();
      } catch (error) {
        console.error(`Cannot restore the control group: ${errorMessage(error)}`);
      }
    }
    this.#hasMoved = false;
  }

  #set(path: string, text: string): void {
    try {
      this.#files.write(path, text);
    } catch (error) {
      // A kernel without swap has no limit for it.
      if (errorCode(error) !== "ENOENT" || !path.endsWith("swap.max")) throw error;
    }
  }

  #findHierarchy(controller: Controller): Hierarchy {
    this.#membership ??= this.#files.read("/proc/self/cgroup");
    const name = controller === "io" ? "blkio" : controller;
    const groups = [...this.#membership.matchAll(/^\d+:([^:]*):(.*)$/gm)];
    const v1Group = groups.find(([, names = ""]) => names.split(",").includes(name));
    const [, , own] = v1Group ?? groups.find(([, names]) => names === "") ?? [];

    // The fields are the mount's root, its mount point, its type and its options.
    const mount = /^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm;
    const mounts = this.#files.read("/proc/self/mountinfo").matchAll(mount);
    for (const [, root = "", point = "", type, options = ""] of mounts) {
      const hasController = v1Group ? options.split(",").includes(name) : type === "cgroup2";
      if (!hasController || own === undefined || own.startsWith("/..")) continue;
      const path = relative(root, own);
      if (!path.startsWith("..")) return { version: v1Group ? 1 : 2, parent: join(point, path) };
    }

    throw new Unavailable(`no control group with the ${controller} controller is mounted`);
  }

  /** In version 2, a group other than the root cannot have both processes and limited children. */
  #enable(controller: Controller, parent: string): void {
    const files = this.#files;
    const words = (file: string) =>
      files.read(join(parent, file)).match(/\S+/g) ?? ([] as string[]);
    if (words("cgroup.subtree_control").includes(controller)) return;

    const isAlone = words("cgroup.procs").every((pid) => pid === `${process.pid}`);
    if (!isAlone || !words("cgroup.controllers").includes(controller)) {
      throw new Unavailable(
        `cgroup v2 requires a group with the ${controller} controller and no other process; start the benchmark with systemd-run --scope -p Delegate=yes, and without npm`,
      );
    }

    if (!this.#hasMoved) {
      const own = join(parent, this.#name);
      files.mkdir(own);
      this.#undo.push(() => this.#remove(own));
      files.write(join(own, "cgroup.procs"), `${process.pid}`);
      this.#undo.push(() => files.write(join(parent, "cgroup.procs"), `${process.pid}`));
      this.#hasMoved = true;
    }

    const control = join(parent, "cgroup.subtree_control");
    files.write(control, `+${controller}`);
    this.#undo.push(() => files.write(control, `-${controller}`));
  }

  /** Blocks, because it also runs while the process exits. */
  #remove(path: string): void {
    for (let attempt = 1; ; attempt++) {
      try {
        this.#files.rmdir(path);
        return;
      } catch (error) {
        if (errorCode(error) !== "EBUSY" || attempt === removal.attemptsMax) {
          console.error(`Cannot remove a control group: ${errorMessage(error)}`);
          return;
        }
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, removal.pauseMs);
      }
    }
  }
}

let shared: ControlGroups | undefined;

/** The groups of this process, which are removed when it exits, also after an interrupt. */
export function ownControlGroups(): ControlGroups {
  if (shared !== undefined) return shared;

  const groups = new ControlGroups();
  process.on("exit", () => groups[Symbol.dispose]());
  shared = groups;
  return groups;
}

function buildSettings(
  controller: Controller,
  version: 1 | 2,
  { cores, memoryBytes, disk }: Limits,
): readonly (readonly [file: string, text: string])[] {
  if (controller === "cpu") {
    const quotaUs = cores && Math.round(cores * periodUs);
    if (version === 2) return [["cpu.max", `${quotaUs ?? "max"} ${periodUs}`]];
    return [
      ["cpu.cfs_period_us", `${periodUs}`],
      ["cpu.cfs_quota_us", `${quotaUs ?? -1}`],
    ];
  }

  // Swap would hide that a member exceeds the limit.
  if (controller === "memory") {
    return [
      [version === 2 ? "memory.max" : "memory.limit_in_bytes", `${memoryBytes}`],
      [version === 2 ? "memory.swap.max" : "memory.swappiness", "0"],
    ];
  }

  const { device, readsPerSec, readBytesPerSec, writeBytesPerSec } = disk ?? {};
  if (version === 2) {
    const reads = `riops=${readsPerSec ?? "max"} rbps=${readBytesPerSec ?? "max"}`;
    return [["io.max", `${device} ${reads} wbps=${writeBytesPerSec ?? "max"}`]];
  }
  // In version 1, 0 means no limit.
  return [
    ["blkio.throttle.read_iops_device", `${device} ${readsPerSec ?? 0}`],
    ["blkio.throttle.read_bps_device", `${device} ${readBytesPerSec ?? 0}`],
    ["blkio.throttle.write_bps_device", `${device} ${writeBytesPerSec ?? 0}`],
  ];
}

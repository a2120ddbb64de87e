// Makes the members of a new cluster run as if on other hardware, as the condition flags request.

import { existsSync, readFileSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { buildSlowDisk, SlowDisks } from "../failover/slowDisk.ts";
import { PeerNetwork } from "../harness/peerNetwork.ts";
import type { ProcessCluster, ProcessClusterOptions } from "../harness/processCluster.ts";
import type { Program } from "../harness/programs.ts";
import { findBlockDevice } from "../measure/disk.ts";
import type { ClusterOptions } from "../options.ts";
import { type ControlGroup, ownControlGroups } from "./controlGroups.ts";
import { keepEvicting } from "./pageCache.ts";
import { Unavailable } from "./unavailable.ts";

const tmpfsType = 0x01021994;

export class Hardware implements AsyncDisposable {
  readonly #options: ClusterOptions;
  readonly #network: PeerNetwork | undefined;
  readonly #syncs: { readonly disks: SlowDisks; readonly library: string } | undefined;
  readonly #groups: ControlGroup[] = [];

  /** @throws {Unavailable} */
  constructor(program: Program, options: ClusterOptions) {
    const { members, rtt, syncDelay, cpuLimit, memoryLimit, uncached } = options;
    const { readIops, readMbps, writeMbps } = options;
    this.#options = options;
    this.#network = rtt ? new PeerNetwork({ delayMs: rtt / 2 }) : undefined;
    this.#syncs = syncDelay ? slowSyncs(program) : undefined;

    const volume = nearestExisting(resolve(options.dataDir ?? tmpdir()));
    if (uncached && statfsSync(volume).type === tmpfsType) throw notOnDisk(volume);

    const limitsDisk = (readIops ?? readMbps ?? writeMbps) !== undefined;
    if (cpuLimit === undefined && memoryLimit === undefined && !limitsDisk) return;
    if (process.platform !== "linux") throw new Unavailable("control groups require Linux");

    const disk = limitsDisk
      ? {
          device: findDisk(volume),
          readsPerSec: readIops,
          readBytesPerSec: readMbps && readMbps * 1e6,
          writeBytesPerSec: writeMbps && writeMbps * 1e6,
        }
      : undefined;
    const memoryBytes = memoryLimit && memoryLimit * 2 ** 20;
    for (let at = 0; at < members; at++) {
      this.#groups.push(ownControlGroups().create({ cores: cpuLimit, memoryBytes, disk }));
    }
  }

  get clusterOptions(): Pick<ProcessClusterOptions, "peerProxy" | "env" | "onSpawn"> {
    const syncs = this.#syncs;
    return {
      ...(this.#network && { peerProxy: this.#network.addProxy }),
      ...(syncs && { env: (at: number) => syncs.disks.environment(at, syncs.library) }),
      onSpawn: (at, pid) => this.#groups[at]?.add(pid),
    };
  }

  /** Syncs become slow only now, since the creation of a cluster is not what is measured. */
  async onReady(cluster: ProcessCluster): Promise<void> {
    const { syncDelay = 0, uncached } = this.#options;
    if (uncached) {
      // If eviction is impossible, this fails before any keys are written.
      const eviction = await keepEvicting(cluster.folder, cluster.pids);
      await eviction[Symbol.asyncDispose]();
    }

    for (const at of cluster.all) this.#syncs?.disks.setDelay(at, syncDelay);
  }

  liftCpuLimit(): Disposable {
    const set = (cores: number | undefined): void => {
      for (const group of this.#groups) group.setCores(cores);
    };
    set(undefined);
    return { [Symbol.dispose]: () => set(this.#options.cpuLimit) };
  }

  /** The members must have ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const group of this.#groups) group[Symbol.dispose]();
    await this.#network?.[Symbol.asyncDispose]();
  }
}

function slowSyncs({ kind, name, path }: Program): { disks: SlowDisks; library: string } {
  const library = buildSlowDisk();
  if (library === undefined) {
    throw new Unavailable("delaying syncs requires Linux and a C compiler (cc)");
  }

  const disks = new SlowDisks();
  if (!disks.supports(kind === "etcd" ? path : process.execPath, library)) {
    throw new Unavailable(
      `delaying the syncs of ${name} requires a dynamically linked program and Linux 5.19`,
    );
  }
  return { disks, library };
}

const nearestExisting = (path: string): string =>
  existsSync(path) ? path : nearestExisting(dirname(path));

const notOnDisk = (path: string): Unavailable =>
  new Unavailable(`${path} is not directly on a block device; select a disk with --data-dir`);

/** MAJOR:MINOR of the disk that holds a path. The kernel does not limit single partitions. */
function findDisk(path: string): string {
  const device = findBlockDevice(path);
  if (device === undefined) throw notOnDisk(path);
  const disk = existsSync(join(device, "partition")) ? dirname(device) : device;
  return readFileSync(join(disk, "dev"), "utf8").trim();
}

// What an operator can do with three hosts. The simulator implements it, and so do real processes.

/** Simulated hosts return each result at once. */
export type Result<T> = T | Promise<T>;

/**
 * How the cluster is created: empty with etcd's flags, with --from-etcd and a snapshot, with `init`
 * and `join`, or by etcd, which runs on a host until it is converted or loses its disk.
 */
export type ClusterKind = "flags" | "import" | "init" | "conversion";

/** The operator has saved two snapshots. Restoring the outdated one is a mistake. */
export type SnapshotFile = "latest" | "outdated";

/** The reason that a member printed when it exited. Each names its own remedy. */
export type Exit = "removed" | "lostLog" | "otherCluster" | "otherFile" | "refused";

export type Observation =
  | { readonly state: "off" | "waiting" | "isolated" | Exit }
  /** It responds to a linearizable read. */
  | {
      readonly state: "serving";
      readonly clusterId: string;
      readonly memberId: string;
      /** The IDs in its member list. */
      readonly memberIds: readonly string[];
      readonly historyId: string;
      readonly keys: readonly string[];
      readonly reportsDifference: boolean;
      /** Whether it reports that another history accepts writes too. */
      readonly reportsConflict: boolean;
      /** Simulated hosts also reveal their name, and whom they report as running on their side. */
      readonly name?: string | undefined;
      readonly ownSide?: readonly string[] | undefined;
    };

/** Hosts are numbered from 0. A disk is changed or copied only while its member is stopped. */
export interface Hosts {
  readonly kind: ClusterKind;
  /** Nothing can dial this host, as behind NAT. */
  readonly unreachableHost: number | undefined;
  /** Whether the initial cluster of each host is that host alone, as with kubeadm. */
  readonly isGrown: boolean;
  /** Whether a member asks the others before it is forced. Simulated ones act as if none responded. */
  readonly checksForce?: boolean;

  /** Starts the cluster for the first time; with `isGrown`, only its first member. */
  create(): Result<void>;
  /** Does not wait for the member. A frozen one resumes, and a running one is not affected. */
  start(host: number, options: { readonly force: boolean }): Result<void>;
  /** Suspends the member with its memory, until the next `start` or `stop`. */
  freeze(host: number): Result<void>;
  /** Cuts the power. */
  stop(host: number): Result<void>;

  /** Replaces the disk with an empty one, and keeps the previous one. */
  wipe(host: number): Result<void>;
  /** Takes an image of the disk. */
  copy(host: number): Result<void>;
  /** Discards the disk, and mounts the one that was last wiped or copied. */
  rollBackDisk(host: number): Result<void>;
  /** From the next start on, the host runs Quorlet, with --from-etcd if it has etcd's data. */
  convert(host: number): Result<void>;
  /** If the member has yielded to another cluster, follows its advice for starting it again. */
  resume(host: number): Result<void>;

  save(host: number, file: SnapshotFile): Result<void>;
  /**
   * Writes to an empty disk. With `init` or `isGrown`, the member is the only one of its cluster.
   */
  restore(host: number, file: SnapshotFile): Result<void>;
  /** Forces a copy of the disk on another address, writes to it if it serves, and discards it. */
  runClone(host: number): Result<void>;

  /** @returns whether the cluster of `via` now has no member on that host. */
  remove(host: number, via: number): Result<boolean>;
  /** Adds a member for an empty disk, which the next start uses. @returns false if that fails. */
  join(host: number, via: number): Result<boolean>;

  /** @returns whether the put was acknowledged. */
  put(host: number, key: string): Result<boolean>;
  observe(host: number): Result<Observation>;
  pause(electionTimeouts: number): Result<void>;
}

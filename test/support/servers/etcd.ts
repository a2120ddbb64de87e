// The real etcd that tests compare Quorlet with, from the directory $QUORLET_ETCD or the path.
import { execFile } from "node:child_process";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import {
  ProcessCluster,
  type ProcessClusterOptions,
} from "../../../bench/harness/processCluster.ts";
import { type EtcdProgram, locateEtcd } from "../../../bench/harness/programs.ts";

export const noEtcdReason = "no etcd 3.5 in $QUORLET_ETCD or on the path";

/** @returns undefined unless this machine has etcd 3.5 or later. */
export function findEtcd(): EtcdProgram | undefined {
  const etcd = locateEtcd();
  return Number(etcd?.version.split(".")[1]) >= 5 ? etcd : undefined;
}

export const noDebianEtcdReason = "no etcd 3.5.16 in $QUORLET_ETCD_3_5_16";

/** The etcd of Debian 13, which never updates the members in its database. */
export function findDebianEtcd(): EtcdProgram | undefined {
  const folder = process.env.QUORLET_ETCD_3_5_16;
  return folder ? locateEtcd(folder) : undefined;
}

export interface EtcdRelease {
  /** The major and minor version. */
  readonly name: string;
  readonly binary: EtcdProgram | undefined;
  /** The reason for skipping a test of this release, or false. */
  readonly skip: string | false;
}

/** Finds etcd 3.5 as `findEtcd` does, and another in a directory such as $QUORLET_ETCD_3_7. */
export function findEtcdRelease(name: "3.4" | "3.5" | "3.6" | "3.7"): EtcdRelease {
  if (name === "3.5") {
    const binary = findEtcd();
    return { name, binary, skip: !binary && noEtcdReason };
  }

  const variable = `QUORLET_ETCD_${name.replace(".", "_")}`;
  const folder = process.env[variable];
  const binary = folder ? locateEtcd(folder) : undefined;
  return { name, binary, skip: !binary && `no etcd ${name} in $${variable}` };
}

/** The releases that have etcdutl, and that start from a snapshot of Quorlet. */
export const findCurrentEtcds = (): readonly EtcdRelease[] =>
  (["3.5", "3.6", "3.7"] as const).map(findEtcdRelease);

export const etcdutlOf = ({ path }: EtcdProgram): string => join(dirname(path), "etcdutl");

interface EtcdOptions extends ProcessClusterOptions {
  readonly binary: EtcdProgram;
  /** A file from `etcdctl snapshot save` to restore first. */
  readonly snapshot?: string;
}

export type Etcd = ProcessCluster;
export const Etcd = {
  start({ binary, snapshot, ...options }: EtcdOptions): Promise<Etcd> {
    const prepare = async (flags: readonly string[]): Promise<void> => {
      if (snapshot === undefined) return;
      await promisify(execFile)(etcdutlOf(binary), ["snapshot", "restore", snapshot, ...flags]);
    };
    return ProcessCluster.start({ program: binary, members: 1, prepare, ...options });
  },
};

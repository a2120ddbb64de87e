// The releases of etcd that tests compare Quorlet with.
import { execFile } from "node:child_process";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import {
  ProcessCluster,
  type ProcessClusterOptions,
} from "../../../bench/harness/processCluster.ts";
import { type EtcdProgram, locateEtcd } from "../../../bench/harness/programs.ts";

export const noEtcdReason = "no etcd 3.7 in $QUORLET_ETCD_3_7";

/** The release whose responses Quorlet matches. For the formats of 3.5, see `findEtcdRelease`. */
export function findEtcd(): EtcdProgram | undefined {
  return findEtcdRelease("3.7").binary;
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

/** Finds etcd 3.5 in $QUORLET_ETCD or on the path, and another in $QUORLET_ETCD_3_7 or the like. */
export function findEtcdRelease(name: "3.4" | "3.5" | "3.6" | "3.7"): EtcdRelease {
  if (name === "3.5") {
    const found = locateEtcd();
    const binary = found?.version.startsWith("3.5.") ? found : undefined;
    return { name, binary, skip: !binary && "no etcd 3.5 in $QUORLET_ETCD or on the path" };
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

export const Etcd = {
  start({ binary, snapshot, ...options }: EtcdOptions): Promise<ProcessCluster> {
    const prepare = async (flags: readonly string[]): Promise<void> => {
      if (snapshot === undefined) return;
      await promisify(execFile)(etcdutlOf(binary), ["snapshot", "restore", snapshot, ...flags]);
    };
    return ProcessCluster.start({ program: binary, members: 1, prepare, ...options });
  },
};

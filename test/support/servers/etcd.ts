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

/** The etcd 3.4 in the directory $QUORLET_ETCD_3_4, whose data Quorlet has to read. */
export function findOldEtcd(): EtcdProgram | undefined {
  const folder = process.env.QUORLET_ETCD_3_4;
  return folder ? locateEtcd(folder) : undefined;
}

export const noDebianEtcdReason = "no etcd 3.5.16 in $QUORLET_ETCD_3_5_16";

/** The etcd of Debian 13, which never updates the members in its database. */
export function findDebianEtcd(): EtcdProgram | undefined {
  const folder = process.env.QUORLET_ETCD_3_5_16;
  return folder ? locateEtcd(folder) : undefined;
}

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

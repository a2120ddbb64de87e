// The sections of the manual that remedies refer to, and the commands that change the membership.
import { isExecutable } from "../../base/executable.ts";
import { shellWord } from "../../base/text/shellWord.ts";

export const runbooks = {
  oneHost: ["guide/recovery.md", "One host"],
  fullDisk: ["guide/recovery.md", "A full disk"],
  behindTunnel: ["guide/recovery.md", "Behind a tunnel"],
  replaceMember: ["guide/recovery.md", "Replace a member"],
  recovery: ["guide/recovery.md", "Recovery"],
  snapshot: ["guide/recovery.md", "From a snapshot file"],
  withoutLog: ["guide/recovery.md", "A store without its log"],
  differentData: ["guide/recovery.md", "Members with different data"],
  virtualMachines: ["guide/recovery.md", "Virtual machines"],
  backupLag: ["reference/backup.md", "Lag"],
  upgrade: ["guide/operations.md", "Upgrade"],
  freeSpace: ["guide/operations.md", "Free space"],
  quotas: ["guide/operations.md", "Give each team a quota"],
  createCluster: ["guide/cluster-across-machines.md", "Create a cluster"],
  addHost: ["guide/cluster-across-machines.md", "Add a host"],
  restart: ["guide/cluster-across-machines.md", "Restart a member"],
  timeouts: ["guide/networks.md", "Timeouts"],
  nat: ["guide/networks.md", "NAT and firewalls"],
  clientCertificates: ["guide/security.md", "Renew client certificates"],
  certificates: ["reference/security.md", "Certificates"],
  faults: ["reference/operations.md", "Faults"],
  peerErrors: ["reference/operations.md", "Peer connection errors"],
  proxyErrors: ["reference/operations.md", "Tunnel and proxy errors"],
  settings: ["reference/configuration.md", "Cluster settings"],
  memory: ["reference/limits.md", "Memory budget"],
} as const;

export function see(runbook: keyof typeof runbooks): string {
  const [page, heading] = runbooks[runbook];
  const place = isExecutable() ? ", in the archive of this release" : "";
  return `See "${heading}" in src/docs/${page}${place}.`;
}

export interface ClusterKind {
  /** Whether `init` has set up the cluster. */
  readonly isOfInit?: boolean;
  /** The --data-dir of doctor. Without the systemd unit, the setup commands need one too. */
  readonly dataDir?: string | undefined;
}

function describeJoin({ dataDir }: ClusterKind, flags = ""): string {
  const own = dataDir === undefined ? "" : ` --data-dir ${shellWord(dataDir)}`;
  const other = dataDir === undefined ? "" : " --data-dir DIR";
  return `run "quorlet token create${own}" on the host of a running member, and "quorlet join TOKEN --advertise HOST${flags}${other}" on a new host`;
}

/** @returns a phrase that begins with "run". */
export const describeAddition = (kind: ClusterKind, addCommand: string): string =>
  kind.isOfInit
    ? describeJoin(kind)
    : `run ${addCommand}, and start the new member with the settings that it prints`;

/** @returns a phrase that begins with "run". */
export const describeReplacement = (kind: ClusterKind, name: string): string =>
  describeJoin(kind, ` --replace ${shellWord(name)}`);

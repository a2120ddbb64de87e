// Lets a cluster that was created from a backup prove its origin, without writing to that backup.
//
// `init --from-backup` chooses a cluster ID of 32 random bits and 32 bits of their SHA-256 with the
// `backupId`. With --drill, the hash is of "drill ", followed by the `backupId`.
import { createHash, randomBytes } from "node:crypto";
import type { Manifest } from "./format.ts";

const halfBytes = 4;

/** A recovered cluster may continue its backup. A drill never may. */
export type Origin = "recovery" | "drill";

type Backup = Pick<Manifest, "backupId">;

function withChecksum(random: Buffer, { backupId }: Backup, origin: Origin): bigint {
  const subject = origin === "drill" ? `drill ${backupId}` : backupId;
  const checksum = createHash("sha256").update(subject).update(random).digest();
  return Buffer.concat([random, checksum]).readBigUInt64BE();
}

/** A new cluster ID. One half is random, and the other is a hash of it and the backup's ID. */
export const recoveredClusterId = (backup: Backup, origin: Origin = "recovery"): bigint =>
  withChecksum(randomBytes(halfBytes), backup, origin);

/**
 * @param clusterId in hexadecimal.
 * @returns undefined if the cluster was not created from this backup with `--from-backup`.
 */
export function detectClusterOrigin(backup: Backup, clusterId: string): Origin | undefined {
  const id = Buffer.from(clusterId.padStart(4 * halfBytes, "0"), "hex");
  return (["recovery", "drill"] as const).find(
    (origin) => withChecksum(id.subarray(0, halfBytes), backup, origin) === id.readBigUInt64BE(),
  );
}

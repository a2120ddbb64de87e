// Lets a cluster that was recovered from a backup prove its origin, without writing to that backup.
import { createHash, randomBytes } from "node:crypto";
import type { Manifest } from "./format.ts";

const halfBytes = 4;

function withChecksum(random: Buffer, backupId: string): bigint {
  const checksum = createHash("sha256").update(backupId).update(random).digest();
  return Buffer.concat([random, checksum]).readBigUInt64BE();
}

/** A new cluster ID. One half is random, and the other is a hash of it and the backup's ID. */
export const recoveredClusterId = ({ backupId }: Pick<Manifest, "backupId">): bigint =>
  withChecksum(randomBytes(halfBytes), backupId);

/** @param clusterId in hexadecimal. */
export function isRecoveredFrom(
  { backupId }: Pick<Manifest, "backupId">,
  clusterId: string,
): boolean {
  const id = Buffer.from(clusterId.padStart(4 * halfBytes, "0"), "hex");
  return withChecksum(id.subarray(0, halfBytes), backupId) === id.readBigUInt64BE();
}

// Describes disks that have reached their reserve.
import type { SceneMember } from "../../protocol/inspect/scene.ts";

/** @returns an empty text if every disk has space. A full disk has its own banner. */
export function describeDiskShortage(members: readonly SceneMember[]): string {
  const running = members.filter(({ health }) => health === "up");
  const isShort = running.some(({ storage }) => storage?.isDiskShort);
  const names = running
    .filter(({ storage }) => storage?.isAtDiskReserve && storage.obstacle !== "disk full")
    .map(({ name }) => name);
  if (!isShort && names.length === 0) return "";

  const sentences: string[] = [];
  if (names.length === 1) sentences.push(`${names[0]} has reached the reserve of its disk.`);
  if (names.length > 1) {
    sentences.push(`${names.join(", ")} have reached the reserve of their disks.`);
  }
  sentences.push(
    isShort
      ? "Writes that need space are rejected for lack of disk space, but reads and deletions work."
      : "This does not stop the writes of the cluster.",
    "Free space on the file system, or enlarge it. To free space in the store, run quorlet doctor for the commands.",
  );
  return sentences.join(" ");
}

// A cluster of `init` with default settings, little memory and small disks takes many times their
// size in rewritten keys. Nobody compacts or defragments it.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { anonMiB } from "../../../bench/measure/usage.ts";
import { columns } from "../../../bench/report/table.ts";
import { errorMessage } from "../../../src/base/builtins.ts";
import { type Client, connectFromDirectory } from "../../../src/quorlet.ts";
import { mebibyte, memoryLimitOf } from "./memoryLimit.ts";
import { hourMs, MovedClock } from "./movedClock.ts";
import { mountExt4, usedDiskBytes } from "./ownDisk.ts";
import { PlainCluster } from "./plainCluster.ts";

const diskMiB = 1024;
const valueBytes = 100_000;
const writerCount = 10;
/** A step rewrites every key once, so the cluster has 25 MB of live data and 100 MB per hour. */
const keyCount = 250;
const stepMs = hourMs / 4;
const stepsPerReport = 40;
const sampleMs = 100;

interface Step {
  readonly value: Buffer;
  /** The cluster's revision at its end. */
  readonly revision: number;
  /** When the next step began. */
  readonly replacedMs: number;
}

/** @returns whether every write succeeded. @throws if a member fails, or recent history is gone. */
export async function runUntended(bytes: number): Promise<boolean> {
  const clock = MovedClock.install();
  const limit = memoryLimitOf("256MiB");
  console.log(`${limit.description}, and ${diskMiB} MiB of ext4`);
  await using cluster: PlainCluster = new PlainCluster(limit, ({ dataDir }) =>
    mountExt4(dataDir, diskMiB, cluster.cleanup),
  );
  await cluster.form();
  const client = connectFromDirectory(await cluster.issue("app"));
  cluster.cleanup.defer(() => client.close());

  const peaks = cluster.members.map((member) => ({ member, memoryMiB: 0, diskBytes: 0 }));
  const sampler = setInterval(() => {
    for (const peak of peaks) {
      peak.memoryMiB = Math.max(peak.memoryMiB, anonMiB(peak.member.child.pid));
      peak.diskBytes = Math.max(peak.diskBytes, usedDiskBytes(peak.member.dataDir));
    }
  }, sampleMs);
  cluster.cleanup.defer(() => clearInterval(sampler));

  const stepCount = Math.ceil(bytes / (keyCount * valueBytes));
  const failures: string[] = [];
  let steps: readonly Step[] = [];
  try {
    for (let count = 1; count <= stepCount; count++) {
      const value = randomBytes(valueBytes);
      const revision = await rewriteKeys(client, value, failures);
      assert.ok(
        cluster.members.every(({ isRunning }) => isRunning),
        "a member has exited",
      );
      if (failures.length > 0) break;

      // The state of an hour ago must be readable, and with it all later history.
      steps = steps.filter(({ replacedMs }) => replacedMs > Date.now() - hourMs);
      const [oldest = { value, revision }] = steps;
      const found = await client.get("/keys/0", { revision: oldest.revision });
      assert.ok(found && oldest.value.equals(found.value), "an earlier value differs");

      if (count % stepsPerReport === 0) {
        console.error(`${(count * keyCount * valueBytes) / 1e9} GB, ${clock.realSec.toFixed()} s`);
      }
      clock.advance(stepMs);
      steps = [...steps, { value, revision, replacedMs: Date.now() }];
    }
  } catch (error) {
    console.error(cluster.output);
    throw error;
  }

  const rows = [["Member", "Peak anonymous memory", "Peak disk", "Early compactions"]];
  for (const { member, memoryMiB, diskBytes } of peaks) {
    rows.push([
      member.name,
      `${memoryMiB.toFixed()} MiB`,
      `${(diskBytes / mebibyte).toFixed()} MiB`,
      `${await member.metric("quorlet_early_compactions_total")}`,
    ]);
  }
  console.log(columns(rows).join("\n"));
  if (failures.length > 0) {
    console.error(cluster.output);
    console.log(`${failures.length} writes failed: ${[...new Set(failures)].join("; ")}`);
    return false;
  }

  const volume = `${(stepCount * keyCount * valueBytes) / 1e9} GB`;
  const hours = (stepCount * stepMs) / hourMs;
  console.log(`${volume} in ${hours} hours of the moved clock took ${clock.realSec.toFixed()} s.`);
  console.log("No write failed, and the last hour of history was always readable.");
  return true;
}

/** No write is repeated. @returns the last revision. */
async function rewriteKeys(client: Client, value: Buffer, failures: string[]): Promise<number> {
  let revision = 0;
  const write = async (_: unknown, writer: number): Promise<void> => {
    for (let i = writer; i < keyCount; i += writerCount) {
      try {
        const { header } = await client.put(`/keys/${i}`, value);
        revision = Math.max(revision, header.revision);
      } catch (error) {
        failures.push(errorMessage(error));
      }
    }
  };
  await Promise.all(Array.from({ length: writerCount }, write));
  return revision;
}

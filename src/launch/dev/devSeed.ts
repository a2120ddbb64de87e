// Starts the cluster of `quorlet dev --seed` with the keys of key files and snapshots.

import { Failure } from "../../admin/failure.ts";
import { buildKeyFile, importKeyFile, readKeyFile } from "../../admin/import/keyFile.ts";
import { withSnapshot } from "../../admin/import/snapshot.ts";
import { type KeyFile, summarizeImport } from "../../admin/import/validation.ts";
import { defaultRequestLimits } from "../../base/requestLimits.ts";
import { StartError } from "../../base/startError.ts";
import { Client } from "../../client/client.ts";
import { type ImportCounts, splitIntoRequestGroups } from "../../client/kv/transfer.ts";
import { compare } from "../../client/kv/txn.ts";
import { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { isSnapshot } from "../../restore/snapshotKeys.ts";
import type { DevScenario } from "./dev.ts";

interface Seed {
  readonly path: string;
  readonly file: KeyFile;
}

/**
 * All files are validated before the cluster starts, and clients wait until all are written. No
 * existing key is overwritten.
 */
export async function startSeeded(
  options: ClusterOptions,
  { seedFiles, seedFormat: format }: DevScenario,
  print: (line: string) => void,
): Promise<Cluster> {
  let cluster: Cluster | undefined;

  async function startWith(seeds: readonly Seed[]): Promise<Cluster> {
    cluster = await Cluster.start({ ...options, awaitsSeed: true });
    // The first file to write a key determines its value.
    for (const { path, file } of seeds.toReversed()) {
      const counts = await cluster.asOwner((channel) => seed(new Client(channel), file));
      print(`Seeded from ${path}: ${summarizeImport(counts, file)}.`);
    }
    cluster.markSeeded();
    return cluster;
  }

  /** This is recursive, because each snapshot must stay open until its keys are written. */
  async function openNext(seeds: readonly Seed[]): Promise<Cluster> {
    const path = seedFiles[seeds.length];
    if (path === undefined) return await startWith(seeds);

    const add = (file: KeyFile): Promise<Cluster> => {
      for (const warning of file.warnings) print(`Warning: ${path}: ${warning}`);
      return openNext([...seeds, { path, file }]);
    };
    if (format === undefined && isSnapshot(path)) {
      return await withSnapshot(path, print, async (snapshot) =>
        add(buildKeyFile(await snapshot.current())),
      );
    }
    return await add(await readKeyFile(path, { format, skipLeased: true }));
  }

  try {
    return await openNext([]);
  } catch (cause) {
    await cluster?.close();
    throw cause instanceof Failure ? new StartError(cause.message, { cause }) : cause;
  }
}

async function seed(client: Client, file: KeyFile): Promise<ImportCounts> {
  // The check only saves time, so its errors are left for the import to report.
  const kept = await countIfAllExist(client, file).catch(() => undefined);
  if (kept !== undefined) return { written: 0, kept };
  return await importKeyFile(client, file, { overwrites: false });
}

/**
 * After a restart, the keys usually exist. Transactions that only compare show that much sooner
 * than an attempt to create each key, because they need no entry in the log.
 */
async function countIfAllExist(client: Client, { pairs }: KeyFile): Promise<number | undefined> {
  const { txnOpsMax } = defaultRequestLimits;
  let count = 0;
  for (const group of splitIntoRequestGroups(pairs)) {
    const conditions = group.map(({ key }) => compare(key).version(">", 0));
    const checks = [];
    while (conditions.length > 0) {
      checks.push(
        client
          .txn()
          .if(...conditions.splice(0, txnOpsMax))
          .commit(),
      );
    }

    if ((await Promise.all(checks)).some(({ succeeded }) => !succeeded)) return undefined;
    count += group.length;
  }
  return count;
}

// Starts the cluster of `quorlet dev --seed` with the keys of a key file or a snapshot.
import { StartError } from "../../base/startError.ts";
import { Client } from "../../client/client.ts";
import { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { isSnapshot } from "../../cluster/restore/snapshotKeys.ts";
import { Failure } from "../failure.ts";
import { importKeyFile, type KeyFile, keyFileOf, readKeyFile } from "../import/keyFile.ts";
import { withSnapshot } from "../import/snapshot.ts";
import type { DevScenario } from "./dev.ts";

export async function startSeeded(
  options: ClusterOptions,
  { path, format }: { readonly path: string; readonly format: DevScenario["seedFormat"] },
  print: (line: string) => void,
): Promise<Cluster> {
  let cluster: Cluster | undefined;
  async function startWith(file: KeyFile): Promise<Cluster> {
    for (const warning of file.warnings) print(`Warning: ${path}: ${warning}`);
    cluster = await Cluster.start(options);
    const { written, kept } = await cluster.asOwner((channel) =>
      importKeyFile(new Client(channel), file, { overwrites: false }),
    );
    print(`Seeded from ${path}: ${written} written, ${kept} skipped.`);
    return cluster;
  }
  try {
    return await (format === undefined && isSnapshot(path)
      ? withSnapshot(path, print, (snapshot) => startWith(keyFileOf(snapshot.current())))
      : startWith(await readKeyFile(path, { format })));
  } catch (cause) {
    await cluster?.close();
    throw cause instanceof Failure ? new StartError(cause.message, { cause }) : cause;
  }
}

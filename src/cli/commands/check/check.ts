// The commands check perf and check datascale, which measure throughput and memory use.

import { randomUUID } from "node:crypto";
import { sizeText } from "../../../base/text/sizeText.ts";
import type { Client } from "../../../client/client.ts";
import { rangeOf } from "../../../client/kv/requests.ts";
import { type Call, command } from "../../command.ts";
import { callMethod } from "../../connection/callMethod.ts";
import type { ClusterConnection } from "../../connection/clusterConnection.ts";
import type { CommandIo } from "../../environment.ts";
import { badFeature, ExitCode, Failure } from "../../failure.ts";
import type { FlagTable, FlagValues } from "../../flags/clientSyntax.ts";
import { bytesOf } from "../../input/byteStrings.ts";
import { metricValues } from "../../metrics/metricValues.ts";
import { quoted } from "../../output/goText.ts";
import { ProgressLine } from "../../output/progressLine.ts";
import {
  errorLines,
  type LoadName,
  loadNamed,
  type Measured,
  perfLines,
  perfLoads,
} from "./perfVerdict.ts";
import { type PutLoad, putAll } from "./putLoad.ts";
import { newAllowance, StoreQuota, storedBytes } from "./storeQuota.ts";

const commonFlags = {
  "auto-compact": { kind: "bool", help: "compact the history after the check" },
  "auto-defrag": { kind: "bool", help: "defragment each endpoint after the check" },
  load: { kind: "text", fallback: "s", help: "workload size: s, m, l or xl" },
} as const satisfies FlagTable;

const perfFlags = {
  ...commonFlags,
  prefix: {
    kind: "text",
    fallback: "/etcdctl-check-perf/",
    help: "prefix of the test keys, which are deleted afterwards",
  },
  seconds: { kind: "integer", fallback: "60", help: "duration of the check in seconds" },
} as const satisfies FlagTable;

const scaleFlags = {
  ...commonFlags,
  prefix: {
    kind: "text",
    fallback: "/etcdctl-check-datascale/",
    help: "prefix of the test keys, which are deleted afterwards",
  },
} as const satisfies FlagTable;

/** Pairs and clients. */
const scales: Readonly<Record<LoadName, { readonly total: number; readonly clients: number }>> = {
  s: { total: 10_000, clients: 50 },
  m: { total: 100_000, clients: 200 },
  l: { total: 1_000_000, clients: 500 },
  xl: { total: 3_000_000, clients: 1_000 },
};

/** Counts as part of the key, so that the sizes are those of etcdctl. */
const runIdBytes = 12;
const perfBytes = { key: 256, value: 1_024 };
const scaleBytes = { key: 512, value: 512 };

export const perf = command(perfFlags, async ({ flags, io, ...call }) => {
  const { rate, clients } = perfLoads[loadOf(flags.load)];
  const opened = await open(call, flags.prefix);
  const total = rate * Math.max(1, flags.seconds);
  const measured = await runLoad(opened, io, {
    rate,
    clients,
    total,
    keyBytes: perfBytes.key - runIdBytes,
    value: new Uint8Array(perfBytes.value),
  });
  await cleanUp(opened, flags);
  if (io.interrupted().aborted) throw new Failure("interrupted", ExitCode.interrupted);
  const lines = perfLines(measured, rate);
  io.write(`${lines.join("\n")}\n`);
  if (lines.at(-1) !== "PASS") throw new Failure("", ExitCode.error);
});

export const datascale = command(scaleFlags, async ({ flags, io, ...call }) => {
  const { total, clients } = scales[loadOf(flags.load)];
  const opened = await open(call, flags.prefix);
  const before = await memoryOf(opened.cluster, "before");
  const size = scaleBytes.key + scaleBytes.value;
  io.write(
    `Start data scale check for work load [${total} key-value pairs, ${size} bytes per key-value, ${clients} concurrent clients].\n`,
  );
  const { errors } = await runLoad(opened, io, {
    clients,
    total,
    keyBytes: scaleBytes.key - runIdBytes,
    value: new Uint8Array(scaleBytes.value),
  });
  const after = await memoryOf(opened.cluster, "after").finally(() => cleanUp(opened, flags));
  if (io.interrupted().aborted) throw new Failure("interrupted", ExitCode.interrupted);
  const failures = errorLines(errors);
  const used = ((after - before) / 2 ** 20).toFixed(2);
  const lines =
    failures.length > 0 ? failures : [`PASS: Approximate system memory used : ${used} MB.`];
  io.write(`${lines.join("\n")}\n`);
  if (failures.length > 0) throw new Failure("", ExitCode.error);
});

function loadOf(text: string): LoadName {
  const load = loadNamed(text);
  if (load === undefined) throw badFeature(`unknown load option ${text}`);
  return load;
}

interface Opened {
  readonly cluster: ClusterConnection;
  readonly client: Client;
  /** The start of this run's keys. Other clients may begin to use --prefix during the run. */
  readonly prefix: string;
}

/** @throws {Failure} if the prefix has keys, as in etcdctl. */
async function open(
  call: Pick<Call, "cluster" | "client" | "commandText">,
  prefix: string,
): Promise<Opened> {
  const cluster = await call.cluster();
  const { key, rangeEnd } = rangeOf({ prefix: bytesOf(prefix) });
  const { message } = await callMethod(cluster, "/etcdserverpb.KV/Range", {
    key,
    range_end: rangeEnd,
    count_only: true,
  });
  if (message.number("count") === 0)
    return {
      cluster,
      client: await call.client(),
      prefix: `${prefix}${randomUUID().slice(-runIdBytes)}`,
    };
  const del = call.commandText("del", "--prefix", prefix);
  throw new Failure(
    `prefix ${quoted(prefix)} has keys. Delete with ${del} first`,
    ExitCode.invalidInput,
  );
}

/** @throws {Failure} before the first write if the load does not fit the cluster's quota. */
async function runLoad(
  { cluster, client, prefix }: Opened,
  io: CommandIo,
  load: Omit<PutLoad, "prefix" | "signal" | "allowance" | "onPut">,
): Promise<Measured> {
  const { total, keyBytes, value } = load;
  const members = cluster.endpoints.map((endpoint) => cluster.at(endpoint));
  const sources = members.map((member) => ({
    status: async () => (await callMethod(member, "/etcdserverpb.Maintenance/Status")).message,
    metrics: async () => (await member.page("/metrics"))?.text,
  }));
  const allowance = newAllowance();
  const quota = new StoreQuota(sources, allowance);
  const progress = new ProgressLine(io, "check");
  try {
    const bytes = total * storedBytes(prefix.length + keyBytes + value.length);
    const { fits, available } = await quota.admit(bytes);
    if (!fits)
      throw new Failure(
        `the check would write about ${sizeText(bytes)}, but only ${available}; use a smaller --load, or compact the history`,
      );
    io.writeError(`The check writes about ${sizeText(bytes)}; ${available}.`);
    const onPut = (done: number): void => progress.show(`${done} of ${total} puts`);
    return await putAll(client, { ...load, prefix, signal: io.interrupted(), allowance, onPut });
  } finally {
    progress.end();
    quota[Symbol.dispose]();
    for (const member of members) member.close();
  }
}

async function cleanUp(
  { cluster, client, prefix }: Opened,
  flags: FlagValues<typeof scaleFlags>,
): Promise<void> {
  const { header } = await client.delete({ prefix: bytesOf(prefix) });
  if (flags["auto-compact"]) {
    const revision = BigInt(header.revision);
    await callMethod(cluster, "/etcdserverpb.KV/Compact", { revision, physical: true });
  }
  if (!flags["auto-defrag"]) return;
  for (const endpoint of cluster.endpoints) {
    const member = cluster.at(endpoint);
    await callMethod(member, "/etcdserverpb.Maintenance/Defragment").finally(() => member.close());
  }
}

/** Memory in bytes of the process that serves the first endpoint. */
async function memoryOf(cluster: ClusterConnection, when: string): Promise<number> {
  const page = (await cluster.page("/metrics"))?.text;
  const bytes = metricValues(page).get("process_resident_memory_bytes") ?? 0;
  if (bytes > 0) return bytes;
  throw new Failure(`could not read process_resident_memory_bytes ${when} the put operations`);
}

// The command make-mirror: copies the keys of one cluster to another, and then all changes.

import { randomBytes } from "node:crypto";
import { badArguments, onlyArgument } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { joinBytes } from "../../../base/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { Client } from "../../../client/client.ts";
import { op } from "../../../client/kv/txn.ts";
import type { WatchEvent } from "../../../client/watch/watchEvent.ts";
import { command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { ProgressLine } from "../../output/progressLine.ts";

const mirrorFlags = {
  "dest-cacert": {
    kind: "text",
    help: "CA bundle for verifying the destination's certificate",
  },
  "dest-cert": { kind: "text", help: "client certificate file for the destination" },
  "dest-insecure-transport": {
    kind: "bool",
    fallback: "true",
    help: "connect without TLS if the destination has no URL scheme",
  },
  "dest-key": { kind: "text", help: "private key file for --dest-cert" },
  "dest-password": { kind: "text", help: "password for --dest-user" },
  "dest-prefix": { kind: "text", help: "prefix that replaces --prefix at the destination" },
  "dest-user": { kind: "text", help: "user at the destination, as name or name:password" },
  "max-txn-ops": {
    kind: "integer",
    fallback: "128",
    help: "maximum number of writes in one destination transaction",
  },
  "no-dest-prefix": { kind: "bool", help: "remove --prefix from the keys at the destination" },
  prefix: { kind: "text", help: "mirror only keys with this prefix" },
  rev: { kind: "integer", help: "skip the initial copy and mirror changes from this revision" },
} as const satisfies FlagTable;

/** Interval at which the number of written keys is printed, as in etcdctl. */
const reportIntervalMs = 30_000;

export const makeMirror = command(mirrorFlags, async ({ flags, words, io, ...call }) => {
  const endpoint = onlyArgument(words, "make-mirror takes one destination argument");
  if (flags["no-dest-prefix"] && flags["dest-prefix"] !== "") {
    throw badArguments(
      "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
    );
  }

  // An unset variable in a script must not make the mirror replace other keys.
  const empty = ["prefix", "dest-prefix"].find((name) => call.line.given.get(name) === "");
  if (empty !== undefined && call.tool === "quorlet") {
    throw badArguments(`--${empty} must not be empty; for its default, leave the flag out`);
  }

  const destination = await call.client({
    ...call.globals(),
    endpoints: [endpoint],
    // These belong to the source: discovery would make it the destination as well.
    "discovery-srv": "",
    "auth-jwt-token": "",
    cacert: flags["dest-cacert"],
    cert: flags["dest-cert"],
    key: flags["dest-key"],
    "insecure-transport": flags["dest-insecure-transport"],
    user: flags["dest-user"],
    password: flags["dest-password"],
  });
  const source = await call.client();

  const from = stringToBytes(flags.prefix);
  const to = flags["no-dest-prefix"] ? "" : flags["dest-prefix"] || flags.prefix;
  if (to.startsWith(flags.prefix) && (await isSameCluster(source, destination))) {
    throw badArguments(
      `${endpoint} is the source cluster, so each copied key would be copied again without end; use another destination, or a --dest-prefix outside --prefix`,
    );
  }

  const toDestinationKey = (key: Uint8Array): Uint8Array =>
    joinBytes([stringToBytes(to), key.subarray(from.length)]);
  const range = flags.prefix === "" ? ({ all: true } as const) : { prefix: from };

  let total = 0;
  const progress = new ProgressLine(io, "mirror");
  const timer = setInterval(() => {
    if (!io.isTerminal) io.write(`${total}\n`);
  }, reportIntervalMs);

  const write = async (events: readonly WatchEvent[]): Promise<void> => {
    const opsMax = Math.max(1, flags["max-txn-ops"]);
    for (let at = 0; at < events.length; at += opsMax) {
      const ops = events
        .slice(at, at + opsMax)
        .map(({ kind, pair }) =>
          kind === "put"
            ? op.put(toDestinationKey(pair.key), pair.value)
            : op.delete(toDestinationKey(pair.key)),
        );
      await destination
        .txn()
        .then(...ops)
        .commit();
      total += ops.length;
      progress.show(`${total} keys written`);
    }
  };

  try {
    let nextRevision = flags.rev;
    if (nextRevision === 0) {
      for await (const { header, pairs } of source.pages(range)) {
        nextRevision ||= header.revision + 1;
        await write(pairs.map((pair) => ({ kind: "put", pair, previous: undefined })));
      }
    }

    for await (const { events } of source.watch(range, { from: nextRevision }).batches()) {
      await write(events);
    }
  } finally {
    clearInterval(timer);
    progress.end();
  }
});

/**
 * Clusters with the same flags have the same ID, and copies also have the same history. Only a new
 * lease, whose ID is random, exists in just one of them. It changes no key and no revision.
 */
async function isSameCluster(source: Client, destination: Client): Promise<boolean> {
  const id = randomBytes(8).readBigUInt64BE() >> 1n;
  try {
    const lease = await destination.lease({ ttl: 60, id });
    const { ttl } = await source.timeToLive(id).finally(() => lease.revoke());
    return ttl >= 0;
  } catch (error) {
    // A mirror needs no leases, and reports its own errors.
    if (error instanceof EtcdError) return false;
    throw error;
  }
}

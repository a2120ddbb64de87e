// The command make-mirror: copies the keys of one cluster to another, and then all changes.

import { joinBytes } from "../../base/bytes.ts";
import { op } from "../../client/txn.ts";
import type { WatchEvent } from "../../client/watchEvent.ts";
import { bytesOf } from "../byteStrings.ts";
import { command } from "../command.ts";
import { badArguments } from "../failure.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { ProgressLine } from "../output/progressLine.ts";

const mirrorFlags = {
  "dest-cacert": {
    kind: "text",
    help: "file with the authorities that the destination is checked by",
  },
  "dest-cert": { kind: "text", help: "file with the certificate for the destination" },
  "dest-insecure-transport": {
    kind: "bool",
    fallback: "true",
    help: "no TLS where the destination does not say",
  },
  "dest-key": { kind: "text", help: "file with the key of that certificate" },
  "dest-password": { kind: "text", help: "password of the user there" },
  "dest-prefix": { kind: "text", help: "what stands there in place of the prefix" },
  "dest-user": { kind: "text", help: "user there: name, or name:password" },
  "max-txn-ops": {
    kind: "integer",
    fallback: "128",
    help: "writes that the destination takes at once",
  },
  "no-dest-prefix": { kind: "bool", help: "leave the prefix out there" },
  prefix: { kind: "text", help: "only keys that begin so" },
  rev: { kind: "integer", help: "go on from this revision, without what was there before" },
} as const satisfies FlagTable;

/** Interval at which the number of written keys is printed, as in etcdctl. */
const reportIntervalMs = 30_000;

export const makeMirror = command(mirrorFlags, async ({ flags, words, io, ...call }) => {
  const [endpoint] = words;
  if (endpoint === undefined || words.length > 1) {
    throw badArguments("make-mirror takes one destination argument");
  }
  if (flags["no-dest-prefix"] && flags["dest-prefix"] !== "") {
    throw badArguments(
      "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
    );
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
  const from = bytesOf(flags.prefix);
  const to = flags["no-dest-prefix"] ? "" : flags["dest-prefix"] || flags.prefix;
  const moved = (key: Uint8Array): Uint8Array =>
    joinBytes([bytesOf(to), key.subarray(from.length)]);
  const range = flags.prefix === "" ? ({ all: true } as const) : { prefix: from };

  let total = 0;
  const progress = new ProgressLine(io, "mirror");
  const timer = setInterval(() => io.isTerminal || io.write(`${total}\n`), reportIntervalMs);
  const write = async (events: readonly WatchEvent[]): Promise<void> => {
    const most = Math.max(1, flags["max-txn-ops"]);
    for (let at = 0; at < events.length; at += most) {
      const ops = events
        .slice(at, at + most)
        .map(({ kind, pair }) =>
          kind === "put" ? op.put(moved(pair.key), pair.value) : op.delete(moved(pair.key)),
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
    let next = flags.rev;
    if (next === 0) {
      for await (const { header, pairs } of source.pages(range)) {
        next ||= header.revision + 1;
        await write(pairs.map((pair) => ({ kind: "put", pair, previous: undefined })));
      }
    }
    for await (const { events } of source.watch(range, { from: next }).batches()) {
      await write(events);
    }
  } finally {
    clearInterval(timer);
    progress.end();
  }
});

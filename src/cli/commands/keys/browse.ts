// The commands ls and history.

import { badArguments, onlyArgument } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { formatPointInTime } from "../../../base/time/pointInTime.ts";
import type { Client } from "../../../client/client.ts";
import { parseKeyRange, prefixEnd } from "../../../client/kv/requests.ts";
import { type Call, command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";

const pageSize = 1_000;

async function connectClient(call: Pick<Call, "cluster" | "globals" | "client">): Promise<Client> {
  await (await call.cluster()).connect(call.globals()["command-timeout"]);
  return call.client();
}

const lsFlags = {
  separator: {
    kind: "text",
    fallback: "/",
    help: "separator between the levels of a key; empty lists all levels",
  },
} as const satisfies FlagTable;

export const ls = command(lsFlags, async ({ flags, words, ...call }) => {
  if (words.length > 1) throw badArguments(`ls takes at most one prefix, got ${words.length}`);
  const prefix = stringToBytes(words[0] ?? "");
  const separator = stringToBytes(flags.separator);
  const client = await connectClient(call);

  let { key, rangeEnd } = parseKeyRange({ prefix });
  let revision = 0;
  for (;;) {
    const page = await client.getAll(
      { key, rangeEnd },
      { revision, keysOnly: true, limit: pageSize },
    );
    // Later pages use the revision of the first, so that the list is consistent.
    revision ||= page.header.revision;

    const entries = page.pairs.map((pair) => toListEntry(pair.key, prefix.length, separator));
    await call.print({
      simple: () => [...new Set(entries.map(({ name }) => quotedIfNeeded(name)))],
    });

    const last = entries.at(-1);
    if (!page.more || last === undefined) return;
    // Skip the remaining keys of a group.
    key = last.isGroup ? prefixEnd(last.name) : Buffer.concat([last.name, Uint8Array.of(0)]);
    // No key follows a group whose name has only 0xff bytes.
    if (Buffer.compare(key, last.name) <= 0) return;
  }
});

function toListEntry(
  key: Uint8Array,
  from: number,
  separator: Uint8Array,
): { readonly name: Uint8Array; readonly isGroup: boolean } {
  const at = separator.length === 0 ? -1 : Buffer.from(key).indexOf(separator, from);
  if (at < 0) return { name: key, isGroup: false };
  return { name: key.subarray(0, at + separator.length), isGroup: true };
}

function quotedIfNeeded(name: Uint8Array): string {
  const text = quoted(name);
  return text.includes("\\") ? text : text.slice(1, -1);
}

const historyFlags = {
  limit: { kind: "integer", help: "show only this many of the most recent changes (0: all)" },
} as const satisfies FlagTable;

export const history = command(historyFlags, async ({ flags: { limit }, words, io, ...call }) => {
  const key = stringToBytes(onlyArgument(words, "history needs one key"));
  if (limit < 0) throw badArguments(`--limit must not be negative, got ${limit}`);

  const { "command-timeout": timeoutMs, "write-out": format } = call.globals();
  const client = await connectClient(call);
  const events = await client.history(key, {
    timeoutMs,
    ...(limit > 0 && { limit }),
  });
  if (format === "json") return io.write(`${JSON.stringify(events)}\n`);

  const rows = events.map(({ kind, pair, time }) => [
    `${pair.modRevision}`,
    kind,
    kind === "put" ? quoted(pair.value) : "",
    time === undefined ? "" : formatPointInTime(time.getTime(), { exact: true }),
  ]);
  await call.print({
    simple: () => rows.map((row) => row.filter((cell) => cell !== "").join(" ")),
    table: () => ({ head: ["REVISION", "CHANGE", "VALUE", "TIME"], rows }),
  });

  const unknown = events.filter(({ time }) => time === undefined).length;
  if (unknown > 0) {
    io.writeError(`The server knows no time for ${unknown} of ${events.length} changes.`);
  }
});

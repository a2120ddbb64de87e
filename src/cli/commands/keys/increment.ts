// The command increment, which adds to the number in a key.

import { badArguments, ExitCode, Failure } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { noLease } from "../../../base/brand.ts";
import { parseCanonicalInt64 } from "../../../base/text/int64Text.ts";
import { explainMissingIncrement } from "../../../client/kv/increment.ts";
import { parsed } from "../../../client/kv/results.ts";
import {
  decodeIncrementResponse,
  encodeIncrementRequest,
  incrementPath,
} from "../../../protocol/proto/counterCodec.ts";
import { Message } from "../../../protocol/proto/message.ts";
import { Writer } from "../../../protocol/proto/writer.ts";
import { command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { fieldLine, headerLines } from "../../output/fieldLines.ts";
import { unsupported } from "../../output/printer.ts";
import { parseTtlFlag, parseTtlMs } from "./ttlLease.ts";

const incrementFlags = {
  max: { kind: "text", help: "keep the value if the result would be higher than this" },
  ttl: {
    kind: "text",
    help: "if the key is new, delete it after this many seconds, or a duration such as 5m",
  },
} as const satisfies FlagTable;

const responseType = "quorlet.IncrementResponse";

export const increment = command(incrementFlags, async ({ flags, words, line, ...call }) => {
  const [key, by = "1"] = words;
  if (key === undefined || words.length > 2) {
    throw badArguments(
      `increment takes a key and an optional amount, got ${words.length} arguments`,
    );
  }
  const request = encodeIncrementRequest(new Writer(), {
    key: stringToBytes(key),
    by: parseInteger("the amount", by),
    max: line.given.has("max") ? parseInteger("--max", flags.max) : undefined,
    ttlSec: line.given.has("ttl") ? parseTtlFlag(flags.ttl) : 0,
    isSafeInteger: false,
    lease: noLease,
  });
  if (line.given.has("max") && line.given.has("ttl") && parseTtlMs(flags.ttl) < 1_000) {
    throw badArguments(`with --max, --ttl must be at least one second, got ${quoted(flags.ttl)}`);
  }
  // A script would take the failure after the write for one without an effect, and repeat it.
  if (call.globals()["write-out"] === "table") throw unsupported("table");

  const cluster = await call.cluster();
  const bytes = await cluster.call(incrementPath, request).catch((error: unknown) => {
    throw explainMissingIncrement(error);
  });

  const { header, succeeded, value } = parsed(decodeIncrementResponse(bytes));
  await call.print({
    simple: () => (succeeded ? [`${value}`] : []),
    fields: () => [
      ...headerLines(header),
      fieldLine("Succeeded", succeeded),
      fieldLine("Value", value),
    ],
    // The encoded message would leave out `false` and 0.
    json: () => ({ header: Message.decode(responseType, bytes).part("header"), succeeded, value }),
    encoded: { type: responseType, bytes },
  });

  if (!succeeded) {
    const message = `the result would exceed --max ${flags.max}; the value remains ${value}`;
    throw new Failure(message, ExitCode.maxExceeded);
  }
});

function parseInteger(name: string, text: string): bigint {
  const value = parseCanonicalInt64(text);
  if (value !== undefined) return value;
  throw badArguments(`${name} must be a 64-bit integer such as 5 or -5, got ${quoted(text)}`);
}

// The command queue push.

import { badArguments } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { joinBytes, toLatin1 } from "../../../base/bytes.ts";
import { requestBytesCeiling } from "../../../base/requestLimits.ts";
import { parseDuration } from "../../../base/time/duration.ts";
import { command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import type { CommandIo } from "../../io/environment.ts";
import { fieldLine } from "../../output/fieldLines.ts";
import { openQueue, parseQueueName } from "./openQueue.ts";

const pushFlags = {
  delay: { kind: "text", help: "offer the job after this many seconds, or a duration such as 5m" },
} as const satisfies FlagTable;

export const push = command(pushFlags, async ({ flags, ...call }) => {
  const name = parseQueueName(call, "queue push takes the name of a queue and a value", 2);
  const [, word] = call.words;
  const delay = call.line.given.has("delay") ? parseDelaySec(flags.delay) : 0;
  const value = word === undefined ? await readValue(call.io) : stringToBytes(word);

  const callQueue = await openQueue(call, name, ["simple", "json", "fields"]);
  const id = await callQueue((queue, wait) => queue.push(value, { delay, ...wait }));
  await call.print({
    simple: () => [id],
    fields: () => [fieldLine("ID", id)],
    json: () => ({ id }),
  });
});

function parseDelaySec(text: string): number {
  const delayMs = parseDuration(/^[\d.]+$/.test(text) ? `${text}s` : text) ?? -1;
  if (delayMs >= 0 && Number.isFinite(delayMs)) return delayMs / 1_000;
  throw badArguments(
    `--delay must be a number of seconds or a duration such as 5m, got ${quoted(text)}`,
  );
}

/** As for `put`, the bytes stay as they are, because a value need not be text. */
async function readValue(io: CommandIo): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of io.input) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > requestBytesCeiling) {
      throw badArguments(`the value must have at most ${requestBytesCeiling} bytes`);
    }
  }
  // The program that was to write the value has probably failed.
  if (length === 0) throw badArguments("queue push needs a value, but the input is empty");

  const value = joinBytes(chunks);
  if (/^(\xef\xbb\xbf|\xff\xfe|\xfe\xff)/.test(toLatin1(value.subarray(0, 3)))) {
    io.writeError("Warning: the input begins with a byte order mark, which stays in the value.");
  }
  return value;
}

// Opens the queue that a command names, with the command line's timeouts and error messages.

import { badArguments, ExitCode, Failure } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { CallError, isTimeout } from "../../../client/callError.ts";
import type { WaitOptions } from "../../../client/connection/retry.ts";
import type { Queue } from "../../../client/jobs/queue.ts";
import type { Call } from "../../command.ts";
import { unsupported } from "../../output/printer.ts";
import { type Format, formats } from "../../output/report.ts";

export type QueueCall = Omit<Call, "flags">;

/** Calls a method of the queue within the command timeout. */
export type CallQueue = <T>(
  method: (queue: Queue<Uint8Array>, wait: WaitOptions) => Promise<T>,
) => Promise<T>;

const bytesCodec = {
  encode: (value: Uint8Array) => value,
  decode: (bytes: Uint8Array) => bytes,
};

/** @returns the first argument. */
export function parseQueueName({ words, io }: QueueCall, usage: string, wordsMax: number): string {
  const [name] = words;
  if (name === undefined || words.length > wordsMax) {
    throw badArguments(`${usage}, got ${words.length} arguments`);
  }
  if (name === "") throw badArguments("the name of the queue must not be empty");

  // `ls` prints the prefix of a queue, which has a slash.
  if (name.endsWith("/") && io.isErrorTerminal) {
    const names = `${quoted(name)} and ${quoted(name.slice(0, -1))}`;
    io.writeError(`Warning: ${names} are different queues.`);
  }
  return name;
}

/**
 * @param supported the output formats. A script would take a failure after a write for one without
 *   an effect, so the others are refused first.
 */
export async function openQueue(
  call: QueueCall,
  name: string,
  supported: readonly Format[],
): Promise<CallQueue> {
  const { "command-timeout": timeoutMs, "write-out": wanted } = call.globals();
  const format = formats.find((one) => one === wanted);
  if (format !== undefined && !supported.includes(format)) throw unsupported(format);

  const cluster = await call.cluster();
  await cluster.connect(timeoutMs);
  const queue = (await call.client()).queue(stringToBytes(name), bytesCodec);

  return (method) =>
    method(queue, { timeoutMs }).catch((cause: unknown) => {
      if (!(cause instanceof CallError)) throw cause;

      const { message } = isTimeout(cause) ? cluster.timeoutError(timeoutMs) : cause;
      const doubt = cause.maybeApplied ? "; the change may still take effect" : "";
      throw new Failure(message + doubt, ExitCode.error, { cause });
    });
}

// Prints the messages of the server commands.

import { alignedLines } from "../../admin/text/columns.ts";
import { escapeControls, escapeLine } from "../../base/text/controlCharacters.ts";
import { fitToTerminal } from "../../cli/io/terminalMessage.ts";
import { withTunnelsLast } from "../../net/tunnelUrl.ts";

export const table = (rows: readonly (readonly string[])[]): string =>
  alignedLines(rows).join("\n");

/** Member names and error texts may come from other hosts. */
const printable = (text: string): string => text.split("\n").map(escapeControls).join("\n");

let isJsonWanted = false;
let fitsErrors = false;

/** From now on, errors and warnings are broken into lines that fit a terminal. */
export function fitErrorsToTerminal(): void {
  fitsErrors = true;
}

/** From now on, messages that do not go to a terminal are JSON log records. */
export function printAsJson(): void {
  isJsonWanted = true;
}

function print(stream: NodeJS.WriteStream, level: string, text: string): void {
  if (!isJsonWanted || stream.isTTY) {
    const isInfo = level === "info";
    const message = `${isInfo ? "" : "quorlet: "}${printable(text)}`;
    stream.write(`${fitsErrors && !isInfo ? fitToTerminal(message, stream) : message}\n`);
    return;
  }

  const ts = new Date().toISOString();
  for (const msg of text.split("\n").filter((line) => line !== "")) {
    const record = JSON.stringify({ level, ts, caller: "quorlet", msg });
    stream.write(escapeLine(`${record}\n`));
  }
}

export const printInfo = (text: string): void => print(process.stdout, "info", text);
export const printWarning = (text: string): void => print(process.stderr, "warn", text);
export const printError = (text: string): void => print(process.stderr, "error", text);

/**
 * Scripts wait for this line, so it is never JSON, and they have received `nextSteps` by then. At a
 * terminal, the steps come last.
 */
export function printReady(endpoints: string, nextSteps?: string): void {
  const ready = `ready ETCDCTL_ENDPOINTS=${withTunnelsLast(endpoints)}`;
  const parts = nextSteps ? [ready, nextSteps] : [ready];
  const text = (process.stdout.isTTY ? parts : parts.toReversed()).join("\n\n");
  process.stdout.write(`${printable(text)}\n`);
}

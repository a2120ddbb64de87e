// What the backup commands share: opening a destination, progress and error reporting.

import { badArguments, ExitCode, Failure } from "../../admin/failure.ts";
import { type Destination, DestinationError } from "../../backup/destination/destination.ts";
import { openDestination } from "../../backup/destination/open.ts";
import { BackupError } from "../../backup/format.ts";
import type { OnTransfer } from "../../backup/snapshots.ts";
import { errorMessage } from "../../base/builtins.ts";
import { StartError } from "../../base/startError.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { SnapshotFileError } from "../../restore/snapshotFile.ts";
import { BoltFileError } from "../../storage/bolt/fileReader.ts";
import type { Call } from "../command.ts";
import { command } from "../command.ts";
import { type FlagTable, UsageError } from "../flags/clientSyntax.ts";
import { parseProxyFlag } from "../globals.ts";
import type { CommandIo } from "../io/environment.ts";
import { ProgressLine } from "../output/progressLine.ts";

/** Without a terminal, progress is printed as a line at this interval. */
const progressIntervalMs = 10_000;

export const keyFileFlag = {
  "key-file": { kind: "text", help: "file from age-keygen with the backup's encryption key" },
} as const satisfies FlagTable;

/** Opens the location in `--to` for writing, or the one in `--from` for reading. */
export async function openLocation(
  { line, words, io, globals }: Pick<Call, "line" | "words" | "io" | "globals">,
  flag: "from" | "to",
): Promise<Destination> {
  const location = line.given.get(flag);
  if (location === undefined) throw new UsageError(`required flag(s) "${flag}" not set`);
  if (words.length > 0) throw badArguments(`unexpected argument ${JSON.stringify(words[0])}`);

  const keyFile = line.given.get("key-file");
  return await openDestination(location, {
    write: flag === "to",
    keyFile,
    environment: io.environment,
    proxy: parseProxyFlag(globals()["http-proxy"], io.environment),
    interrupted: () => io.interrupted(),
  });
}

/** Defines a command that reports expected errors as a `Failure`, and lets bugs propagate. */
export const backupCommand: typeof command = (flags, run) =>
  command(flags, (call) => run(call).catch(reportFailure));

function reportFailure(error: unknown): never {
  const { name, syscall } = error as NodeJS.ErrnoException;
  if (name === "AbortError") throw new Failure("interrupted", ExitCode.interrupted);
  const types = [BackupError, DestinationError, SnapshotFileError, BoltFileError, StartError];
  if (syscall === undefined && !types.some((type) => error instanceof type)) throw error;
  throw new Failure(errorMessage(error), undefined, { cause: error });
}

/** Shows long transfers in one line of a terminal, or else as occasional lines on stderr. */
export class TransferProgress {
  readonly #io: CommandIo;
  readonly #line: ProgressLine;
  #printedMs: number | undefined;

  constructor(io: CommandIo) {
    this.#io = io;
    this.#line = new ProgressLine(io, "backup");
  }

  readonly onTransfer: OnTransfer = (step, bytes, total) => {
    const percent = total === 0 ? "" : `, ${this.#line.percentText(bytes, total)}`;
    const text = `${step}: ${sizeText(bytes)}${percent}`;
    this.#line.show(text);

    this.#printedMs ??= performance.now();
    if (this.#io.isTerminal || performance.now() - this.#printedMs < progressIntervalMs) return;
    this.#printedMs = performance.now();
    this.#io.writeError(text);
  };

  /** Ends the progress line. It must be called before any other output. */
  end(): void {
    this.#line.end();
    this.#printedMs = undefined;
  }
}

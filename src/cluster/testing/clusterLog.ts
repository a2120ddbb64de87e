// The log of a test cluster in a file, so that every process of the test run can read what was
// logged during a test.
import { randomUUID } from "node:crypto";
import { closeSync, openSync, readSync, rmSync, statSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { printInTest, type TestContext } from "./runner.ts";

/** Only the end of a longer log is printed. */
const printedBytesMax = 64 << 10;

export class ClusterLog {
  readonly path = join(tmpdir(), `quorlet-test-${randomUUID()}.log`);
  readonly #file = openSync(this.path, "a");
  #isClosed = false;

  readonly write = (line: string): void => {
    if (!this.#isClosed) writeSync(this.#file, line);
  };

  /** Deletes the file. Calling it again has no effect. */
  readonly close = (): void => {
    if (this.#isClosed) return;
    this.#isClosed = true;
    closeSync(this.#file);
    rmSync(this.path, { force: true });
  };
}

/** Returns the size of the log in bytes, or 0 if there is no log. */
export function readLogSize(path: string | undefined): number {
  if (!path) return 0;
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}

/** The part of the log after an offset. */
export interface LogPart {
  readonly path: string | undefined;
  readonly from: number;
}

/** Prints a part of the log in the output of a test. */
export async function printLog(context: TestContext | undefined, part: LogPart): Promise<void> {
  // Wait for lines that other threads have written.
  await new Promise((resolve) => setImmediate(resolve));
  const text = readLogPart(part);
  if (text !== "") printInTest(context, `The cluster's log during this test:\n${text}`);
}

function readLogPart({ path, from }: LogPart): string {
  const end = readLogSize(path);
  if (path === undefined || end <= from) return "";

  const bytes = Buffer.alloc(Math.min(end - from, printedBytesMax));
  const file = openSync(path, "r");
  try {
    const length = readSync(file, bytes, 0, bytes.length, end - bytes.length);
    return bytes.toString("utf8", 0, length);
  } finally {
    closeSync(file);
  }
}

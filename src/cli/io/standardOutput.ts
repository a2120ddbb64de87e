// Standard output of the process. Most commands print once, and opening Node's stream for that
// would take a tenth of their own time.
import { fstatSync, writeSync } from "node:fs";
import { attempt } from "../../base/attempt.ts";

export class StandardOutput {
  #stream: NodeJS.WriteStream | undefined;
  /** The console of Windows needs the stream, which converts UTF-8. */
  #isDirect = process.platform !== "win32";
  #isFile: boolean | undefined;

  get isTerminal(): boolean {
    return this.#opened().isTTY === true;
  }

  /** A direct write to a full pipe blocks the thread, and with it the listeners of signals. */
  avoidBlocking(): void {
    this.#isDirect = false;
  }

  write(output: string | Uint8Array): void {
    const bytes = typeof output === "string" ? Buffer.from(output) : output;
    const written = this.#isDirect || this.#leadsToFile() ? tryWrite(bytes) : 0;
    this.#isDirect = false;
    if (written < bytes.length) this.#opened().write(bytes.subarray(written));
  }

  /** Calls `done` when a pipe has accepted everything. */
  flush(done: () => void): void {
    if (this.#stream === undefined) done();
    // After a failure, the error listener sets the exit code.
    else this.#stream.write("", () => setImmediate(done));
  }

  /** The stream reports no error if a full disk takes only a part of a write. */
  #leadsToFile(): boolean {
    this.#isFile ??= attempt(() => fstatSync(1).isFile()) ?? false;
    return this.#isFile;
  }

  #opened(): NodeJS.WriteStream {
    // Exit if the reader of the output has exited, as `head` does.
    this.#stream ??= process.stdout.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EPIPE") process.exit(0);
      process.stderr.write(`Error: cannot write the output: ${error.message}\n`);
      process.exit(1);
    });
    return this.#stream;
  }
}

/** @returns the bytes written. The stream deals with a full disk, and a full or closed pipe. */
const tryWrite = (bytes: Uint8Array): number => attempt(() => writeSync(1, bytes)) ?? 0;

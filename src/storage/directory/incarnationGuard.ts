// Protects the log if no lock does, as on a file system without locks. Each start of a member
// rewrites its identity before it reads the log. Whatever was durable while the identity was still
// ours is therefore found by the other process; afterwards this process must neither write nor
// respond. With a lock, a member only checks at each tick.
import fs from "node:fs";
import path from "node:path";
import { DataDirError } from "./dataDirError.ts";
import { identityName } from "./identityFile.ts";

export class IncarnationGuard {
  readonly #directory: string;
  readonly #file: string;
  readonly #incarnation: number;
  /** The file as it was last read. It is replaced, never changed in place. */
  #lastFileStat = { ino: 0, mtimeMs: 0 };

  /** @param directory the member's directory. */
  constructor(directory: string, incarnation: number) {
    this.#directory = directory;
    this.#file = path.join(directory, identityName);
    this.#incarnation = incarnation;
  }

  /** @throws {DataDirError} inUse, once the member was started elsewhere. */
  check(): void {
    const file = this.#file;
    const { ino, mtimeMs } = fs.statSync(file);
    if (ino === this.#lastFileStat.ino && mtimeMs === this.#lastFileStat.mtimeMs) return;
    const identity: { readonly incarnation?: unknown } = JSON.parse(fs.readFileSync(file, "utf8"));
    if (identity.incarnation !== this.#incarnation) {
      throw new DataDirError({ kind: "inUse", directory: this.#directory });
    }
    this.#lastFileStat = { ino, mtimeMs };
  }
}

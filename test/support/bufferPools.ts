// Makes this thread as busy as a loaded one for Node's pool of buffers, and finds the pools that
// stay alive. A few bytes from a pool keep all of it.
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

export class BufferPools {
  readonly #filled: WeakRef<ArrayBufferLike>[] = [];

  /** Fills the present pool, as other requests would. Later buffers come from a new one. */
  fill(): void {
    const pool = Buffer.allocUnsafe(1).buffer;
    while (Buffer.allocUnsafe(1_024).buffer === pool);
    this.#filled.push(new WeakRef(pool));
  }

  /** The number of filled pools that a garbage collection does not free. */
  async countKept(): Promise<number> {
    // A WeakRef keeps its target until the end of the turn.
    await setImmediate();
    setFlagsFromString("--expose-gc");
    runInNewContext("gc()");
    return this.#filled.filter((pool) => pool.deref() !== undefined).length;
  }
}

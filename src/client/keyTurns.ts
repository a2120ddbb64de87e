// Lets concurrent calls of one program take turns for each key. Without that, all but one `modify`
// of a busy counter would conflict, and `withLock` calls that share a lease would run together.
import { toLatin1 } from "../base/bytes.ts";

export interface Turn {
  /** Resolves when all earlier turns for the key have ended. */
  readonly started: Promise<unknown> | undefined;
  /** May be called repeatedly, and before the turn has started. */
  end(): void;
}

export class KeyTurns {
  /** The end of the last turn for each key. */
  readonly #lastEnds = new Map<string, Promise<void>>();

  /** @param key the full key, including its namespace. */
  take(key: Uint8Array): Turn {
    const id = toLatin1(key);
    const started = this.#lastEnds.get(id);
    let end = (): void => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });

    const lastEnd = Promise.all([started, ended]).then(() => {
      if (this.#lastEnds.get(id) === lastEnd) this.#lastEnds.delete(id);
    });
    this.#lastEnds.set(id, lastEnd);
    return { started, end };
  }
}

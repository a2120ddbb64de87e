// Lets concurrent calls of one program take turns for each key. Without that, all but one `modify`
// of a busy counter would conflict, and `withLock` calls that share a lease would run together.
import { toLatin1 } from "../base/bytes.ts";

export interface Turn {
  /** Resolves when all earlier turns for the key have ended, unless this one has ended before. */
  readonly started: Promise<unknown> | undefined;
  /** May be called repeatedly, and before the turn has started. */
  end(): void;
}

/** The turns of a key form a list, which a turn leaves when it ends. */
interface Link {
  previous: Link | undefined;
  next: Link | undefined;
  readonly start: (() => void) | undefined;
}

export class KeyTurns {
  /** The last turn for each key. */
  readonly #lastLinks = new Map<string, Link>();

  /** @param key the full key, including its namespace. */
  take(key: Uint8Array): Turn {
    const id = toLatin1(key);
    const previous = this.#lastLinks.get(id);
    const started = previous && Promise.withResolvers<void>();
    let link: Link | undefined = { previous, next: undefined, start: started?.resolve };
    if (previous) previous.next = link;
    this.#lastLinks.set(id, link);

    const end = (): void => {
      if (link) this.#remove(id, link);
      link = undefined;
    };
    return { started: started?.promise, end };
  }

  #remove(id: string, { previous, next }: Link): void {
    if (previous) previous.next = next;
    else next?.start?.();

    if (next) next.previous = previous;
    else if (previous) this.#lastLinks.set(id, previous);
    else this.#lastLinks.delete(id);
  }
}

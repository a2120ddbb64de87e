// Lets concurrent calls of one program take turns for each key. Without that, all but one `modify`
// of a busy counter would conflict, and `withLock` calls that share a lease would run together.
import { toLatin1 } from "../base/bytes.ts";

export interface Turn {
  /**
   * Resolves when enough earlier turns for the key have ended, unless this one has ended before. It
   * is undefined if the turn has started at once.
   */
  readonly started: Promise<unknown> | undefined;
  /** May be called repeatedly, and before the turn has started. */
  end(): void;
}

interface Link {
  previous: Link | undefined;
  next: Link | undefined;
  /** It is undefined once the turn has started. */
  start: (() => void) | undefined;
}

/** The turns of a key form a list, which a turn leaves when it ends. The started ones come first. */
interface TurnList {
  length: number;
  last: Link | undefined;
  firstWaiting: Link | undefined;
}

export class KeyTurns {
  readonly #lists = new Map<string, TurnList>();

  /**
   * @param key the full key, including its namespace.
   * @param concurrency how many turns run together. Turns with another value are independent.
   */
  take(key: Uint8Array, concurrency = 1): Turn {
    const id = `${concurrency} ${toLatin1(key)}`;
    const list = this.#lists.get(id) ?? { length: 0, last: undefined, firstWaiting: undefined };
    this.#lists.set(id, list);

    const started = list.length < concurrency ? undefined : Promise.withResolvers<void>();
    let link: Link | undefined = { previous: list.last, next: undefined, start: started?.resolve };
    if (list.last) list.last.next = link;
    if (started) list.firstWaiting ??= link;
    list.last = link;
    list.length++;

    const end = (): void => {
      if (link === undefined) return;
      remove(list, link);
      link = undefined;
      if (list.length === 0) this.#lists.delete(id);
    };
    return { started: started?.promise, end };
  }
}

function remove(list: TurnList, link: Link): void {
  const { previous, next } = link;
  if (previous) previous.next = next;
  if (next) next.previous = previous;
  else list.last = previous;
  list.length--;

  const { firstWaiting } = list;
  if (link === firstWaiting) {
    list.firstWaiting = next;
  } else if (link.start === undefined && firstWaiting) {
    firstWaiting.start?.();
    firstWaiting.start = undefined;
    list.firstWaiting = firstWaiting.next;
  }
}

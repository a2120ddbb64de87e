// Messages with events, shared by watchers with the same keys and options. A revision is never
// split over two messages, unless the watcher allows fragments.

import { unreachable } from "../../base/assert.ts";
import type { EventCoding, KeyEvent } from "./event.ts";
import { sharedWants, Want } from "./flags.ts";
import { LongMessage, type MessageBody } from "./longMessage.ts";

/** Most revisions in one message (etcd's limit for watchers that catch up). */
export const messageRevisionsMax = 1000;
/** A message of this size or more gets no further revision. */
const eventMessageBytesMax = 1 << 20;

/**
 * One response for one or more watchers. Receivers can compare messages by identity to encode each
 * only once.
 */
export interface EventMessage extends MessageBody {
  /** Revision for the response's header. */
  readonly revision: number;
  /** Revisions of its first and last event. */
  readonly first: number;
  readonly last: number;
  /** The next message continues this one. */
  readonly fragment: boolean;
}

export interface MessageOptions {
  /** Bits of Want. */
  readonly wants: number;
  /** First revision that the watcher needs. */
  readonly next: number;
}

/** Changes of one span in the order of revisions, and the messages already built from them. */
export class Backlog {
  readonly events: KeyEvent[];
  readonly #shared = new Map<number, readonly EventMessage[]>();
  /** What `pack` has encoded, by the wants of its watchers. */
  #packed: { readonly revision: number; readonly byWants: Map<number, LongMessage> } | undefined;

  constructor(events: KeyEvent[]) {
    this.events = events;
  }

  /**
   * Encodes the events so far and forgets them. All events must belong to one revision.
   *
   * @param watchers in the first call, all watchers that may request the messages.
   */
  pack(watchers: readonly MessageOptions[], coding: EventCoding): void {
    const events = this.events.splice(0);
    const [first] = events;
    if (first === undefined) return;
    this.#packed ??= { revision: first.revision, byWants: longMessagesFor(watchers, coding) };
    for (const [wants, message] of this.#packed.byWants) {
      const prevKv = (wants & Want.prevKv) !== 0;
      message.add(wanted(events, { wants, next: 0 }).map((each) => each.encoded(prevKv, coding)));
    }
  }

  /**
   * Encodes the events with their previous pairs, while `mayRead` returns true.
   * @returns false if some are left.
   */
  readPrevious(
    { wants }: MessageOptions,
    coding: EventCoding,
    mayRead: (event: KeyEvent) => boolean,
  ): boolean {
    // Another watcher with the same options has its messages already.
    if (this.#shared.has(wants & sharedWants)) return true;
    for (const event of wanted(this.events, { wants, next: 0 })) {
      if (!mayRead(event)) return false;
      event.encoded(true, coding);
    }
    return true;
  }

  /** @param revision for the headers; undefined: the last revision of each message. */
  messages(
    wishes: MessageOptions,
    coding: EventCoding,
    revision: number | undefined,
  ): readonly EventMessage[] {
    if (this.#packed !== undefined) {
      const { revision: only, byWants } = this.#packed;
      if (wishes.next > only) return [];
      this.pack([], coding);
      const long = byWants.get(wishes.wants & sharedWants) ?? unreachable("it was packed for all");
      return messagesOf(long, { revision: revision ?? only, first: only, last: only });
    }
    const [oldest] = this.events;
    // The watcher needs all events, or a part that other watchers at the same position need as
    // well.
    // The position is relative, since a multiple of a restored revision may not be a safe integer.
    const skipped = oldest === undefined ? 0 : Math.max(0, wishes.next - oldest.revision);
    const name = skipped * (sharedWants + 1) + (wishes.wants & sharedWants);
    let messages = this.#shared.get(name);
    if (messages === undefined) {
      messages = cut(wanted(this.events, wishes), wishes.wants, coding, revision);
      this.#shared.set(name, messages);
    }
    return messages;
  }
}

function wanted(events: readonly KeyEvent[], { wants, next }: MessageOptions): readonly KeyEvent[] {
  const noPut = (wants & Want.noPut) !== 0;
  const noDelete = (wants & Want.noDelete) !== 0;
  return events.filter(
    ({ revision, kind }) => revision >= next && !(kind === "put" ? noPut : noDelete),
  );
}

function cut(
  events: readonly KeyEvent[],
  wants: number,
  coding: EventCoding,
  revision: number | undefined,
): readonly EventMessage[] {
  const messages: EventMessage[] = [];
  const prevKv = (wants & Want.prevKv) !== 0;
  let from = 0;
  while (from < events.length) {
    const encoded: Uint8Array[] = [];
    const first = events[from]?.revision ?? 0;
    let last = first;
    let revisions = 1;
    let bytes = 0;
    for (; from < events.length; from++) {
      const event = events[from];
      if (event === undefined) break;
      if (event.revision !== last) {
        if (revisions === messageRevisionsMax || bytes >= eventMessageBytesMax) break;
        revisions++;
        last = event.revision;
      }
      const part = event.encoded(prevKv, coding);
      encoded.push(part);
      bytes += part.length;
    }
    const unfragmented = {
      revision: revision ?? last,
      first,
      last,
      events: encoded,
      parts: encoded,
      count: encoded.length,
      bytes,
      fragment: false,
    };
    if ((wants & Want.fragment) !== 0 && bytes >= coding.fragmentBytesMax)
      for (const fragment of fragments(unfragmented, coding.fragmentBytesMax))
        messages.push(fragment);
    else messages.push(unfragmented);
  }
  return messages;
}

/** Splits a message into pieces below the limit; a longer event gets a piece of its own. */
function fragments(unfragmented: EventMessage, bytesMax: number): EventMessage[] {
  const long = new LongMessage(bytesMax);
  long.add(unfragmented.parts);
  return messagesOf(long, unfragmented);
}

function messagesOf(
  long: LongMessage,
  { revision, first, last }: Pick<EventMessage, "revision" | "first" | "last">,
): EventMessage[] {
  const bodies = long.end();
  return bodies.map((body, i) => ({
    revision,
    first,
    last,
    ...body,
    fragment: i + 1 < bodies.length,
  }));
}

function longMessagesFor(
  watchers: readonly MessageOptions[],
  coding: EventCoding,
): Map<number, LongMessage> {
  const byWants = new Map<number, LongMessage>();
  for (const wants of new Set(watchers.map(({ wants }) => wants & sharedWants))) {
    const isCut = (wants & Want.fragment) !== 0;
    byWants.set(wants, new LongMessage(isCut ? coding.fragmentBytesMax : Number.POSITIVE_INFINITY));
  }
  return byWants;
}

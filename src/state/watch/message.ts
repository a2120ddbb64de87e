// Messages with events, shared by watchers with the same keys and options. A revision is never
// split over two messages, unless the watcher allows fragments.

import { totalBytes } from "../../base/bytes.ts";
import type { EventCoding, KeyEvent } from "./event.ts";
import { mayBeProxy, sharedWants, Want, wantsKind } from "./flags.ts";

/** The maximum number of revisions in one message (etcd's limit for watchers that catch up). */
export const messageRevisionsMax = 1000;
/** A message of this size or more gets no further revision. */
const eventMessageBytesMax = 1 << 20;

/**
 * One response for one or more watchers. Receivers can compare messages by identity to encode each
 * only once.
 */
export interface EventMessage {
  /** The encoded events, each including the tag of its field. */
  readonly events: Iterable<Uint8Array>;
  /** The same bytes in pieces of whole events; they never change. */
  readonly parts: readonly Uint8Array[];
  readonly count: number;
  readonly bytes: number;
  /** The size of the parts that still follow, if this is only a part of a long response. */
  readonly laterBytes: number;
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

  constructor(events: KeyEvent[]) {
    this.events = events;
  }

  /**
   * Encodes the events with their previous key-values, while `mayRead` returns true.
   * @returns false if some are left.
   */
  readPrevious(
    { wants }: MessageOptions,
    coding: EventCoding,
    mayRead: (event: KeyEvent) => boolean,
  ): boolean {
    // Another watcher with the same options has its messages already.
    if (this.#shared.has(wants & sharedWants)) return true;
    for (const event of selectWanted(this.events, { wants, next: 0 })) {
      if (!mayRead(event)) return false;
      event.encoded(true, coding);
    }
    return true;
  }

  /**
   * @param revision goes into the headers. If undefined, each message uses its last revision. So
   * does each message for a proxy, except the final one.
   */
  messages(
    options: MessageOptions,
    coding: EventCoding,
    revision: number | undefined,
  ): readonly EventMessage[] {
    const [oldest] = this.events;
    // Watchers with the same options and position share their messages. The position is relative,
    // since a multiple of a restored revision may not be a safe integer.
    const skipped = oldest === undefined ? 0 : Math.max(0, options.next - oldest.revision);
    const hasOwnHeaders = revision !== undefined && mayBeProxy(options.wants);
    const variant = 2 * skipped + Number(hasOwnHeaders);
    const cacheKey = variant * (sharedWants + 1) + (options.wants & sharedWants);

    let messages = this.#shared.get(cacheKey);
    if (messages === undefined) {
      messages = buildMessages(selectWanted(this.events, options), options.wants, coding, revision);
      this.#shared.set(cacheKey, messages);
    }
    return messages;
  }
}

function selectWanted(
  events: readonly KeyEvent[],
  { wants, next }: MessageOptions,
): readonly KeyEvent[] {
  return events.filter(({ revision, kind }) => revision >= next && wantsKind(wants, kind));
}

function buildMessages(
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

    const mustNameLast = from < events.length && mayBeProxy(wants);
    const unfragmented = {
      revision: mustNameLast ? last : (revision ?? last),
      first,
      last,
      events: encoded,
      parts: encoded,
      count: encoded.length,
      bytes,
      laterBytes: 0,
      fragment: false,
    };
    if ((wants & Want.fragment) !== 0 && bytes >= coding.fragmentBytesMax) {
      for (const fragment of splitIntoFragments(unfragmented, coding)) messages.push(fragment);
    } else {
      messages.push(unfragmented);
    }
  }
  return messages;
}

/**
 * Fragments stay below the limit; a longer event gets one of its own.
 * @param bytes the size of the last fragment so far.
 */
export const startsFragment = (event: Uint8Array, bytes: number, coding: EventCoding): boolean =>
  bytes > 0 && bytes + event.length >= coding.fragmentBytesMax;

function splitIntoFragments(unfragmented: EventMessage, coding: EventCoding): EventMessage[] {
  const groups: Uint8Array[][] = [];
  let bytes = 0;
  for (const event of unfragmented.parts) {
    if (groups.length === 0 || startsFragment(event, bytes, coding)) {
      groups.push([]);
      bytes = 0;
    }
    groups.at(-1)?.push(event);
    bytes += event.length;
  }

  return groups.map((events, i) => ({
    ...unfragmented,
    events,
    parts: events,
    count: events.length,
    bytes: totalBytes(events),
    fragment: i + 1 < groups.length,
  }));
}

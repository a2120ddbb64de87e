// Sends queries about leases to the leader, and a leader's replies to its peers. All records of a
// turn for one peer share a message.
import type { MemberId } from "../../base/brand.ts";
import { leaseRecordsMax, type PeerMessage } from "../peer/messages.ts";
import type { LeaseRecord, LeaseReply, LocalQuery } from "./leaseQueries.ts";

/** Each start of a member has its own request IDs, so a reply to an earlier start matches none. */
const idsPerIncarnation = 2 ** 32;
const incarnationsMax = 2 ** 15;

type Send = (to: MemberId, message: PeerMessage) => void;

export interface Forwarded {
  readonly query: LocalQuery;
  readonly sentMs: number;
}

export class LeaseForwards {
  readonly #send: Send;
  readonly #waiting = new Map<number, Forwarded>();
  readonly #replies = new Map<MemberId, LeaseReply[]>();
  #lastRequest: number;

  constructor(options: { readonly incarnation: number; readonly send: Send }) {
    this.#send = options.send;
    this.#lastRequest = (options.incarnation % incarnationsMax) * idsPerIncarnation;
  }

  /** The queries that wait for a reply. */
  get count(): number {
    return this.#waiting.size;
  }

  /** Sends queries to `leader`, each with a new id. */
  request(leader: MemberId, queries: readonly LocalQuery[], nowMs: number): void {
    const records = queries.map((query) => {
      this.#lastRequest++;
      this.#waiting.set(this.#lastRequest, { query, sentMs: nowMs });
      return { request: this.#lastRequest, requestType: query.requestType, id: query.id };
    });
    this.#sendQueries(leader, records);
  }

  /** Sends the waiting queries again. They keep their IDs and times, so either reply counts. */
  repeat(leader: MemberId): void {
    const records = [...this.#waiting].map(([request, { query }]) => ({
      request,
      requestType: query.requestType,
      id: query.id,
    }));
    this.#sendQueries(leader, records);
  }

  #sendQueries(leader: MemberId, records: readonly LeaseRecord[]): void {
    for (let from = 0; from < records.length; from += leaseRecordsMax) {
      const queries = records.slice(from, from + leaseRecordsMax);
      this.#send(leader, { kind: "leaseQueries", queries });
    }
  }

  /** @returns undefined if no query waits for this reply. */
  take(request: number): Forwarded | undefined {
    const forwarded = this.#waiting.get(request);
    this.#waiting.delete(request);
    return forwarded;
  }

  /** Removes and returns the queries sent before `beforeMs`. */
  takeOlder(beforeMs: number): LocalQuery[] {
    const old: LocalQuery[] = [];
    // The map is in order of sending.
    for (const [request, { query, sentMs }] of this.#waiting) {
      if (sentMs > beforeMs) break;
      this.#waiting.delete(request);
      old.push(query);
    }
    return old;
  }

  takeAll(): LocalQuery[] {
    return this.takeOlder(Number.POSITIVE_INFINITY);
  }

  reply(peer: MemberId, reply: LeaseReply): void {
    const replies = this.#replies.get(peer);
    if (replies === undefined) this.#replies.set(peer, [reply]);
    else replies.push(reply);
  }

  /** Sends the replies of this turn. */
  flush(): void {
    if (this.#replies.size === 0) return;

    for (const [peer, replies] of this.#replies) {
      for (let from = 0; from < replies.length; from += leaseRecordsMax) {
        this.#send(peer, {
          kind: "leaseReplies",
          replies: replies.slice(from, from + leaseRecordsMax),
        });
      }
    }
    this.#replies.clear();
  }
}

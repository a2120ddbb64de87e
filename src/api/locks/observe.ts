// One Observe stream, which sends the proclamations of an election's leader and its successors.
import { copyBytes, emptyBytes, toLatin1 } from "../../base/bytes.ts";
import { EtcdError, errMalformed, errStopped, errTooManyRequests } from "../../base/errors.ts";
import { queueEnd, queuePrefix } from "../../base/queueKeys.ts";
import type { MemberService, StateReader } from "../../member/service.ts";
import type { WatchCalls } from "../../member/watches.ts";
import { decodeLeaderRequest } from "../../protocol/proto/electionCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { rowKey, rowModRevision } from "../../protocol/proto/row.ts";
import type { WatchId } from "../../protocol/proto/watch.ts";
import { eventRow } from "../../protocol/proto/watchCodec.ts";
import type { EventMessage } from "../../state/watch/message.ts";
import type { WatchSink, WatchSpec } from "../../state/watch/stream.ts";
import type { StreamCall, StreamHandler } from "../call.ts";
import { toClientError } from "./queueCommands.ts";
import { plainWatch, queueRequest } from "./queueReader.ts";

/** The bytes are valid until the next call. */
export type EncodeLeader = (row: Uint8Array, revision: number) => Uint8Array;

/** @returns the leader's row in the local state; undefined if there is no leader. */
export function readLeaderRow(
  state: StateReader,
  name: Uint8Array,
): { readonly row: Uint8Array; readonly revision: number } | undefined {
  const { rows, revision } = state.range({ ...queueRequest(name), limit: 1 });
  const [row] = rows;
  return row === undefined ? undefined : { row, revision };
}

export class ObserveCall implements StreamHandler, WatchSink {
  readonly #member: MemberService;
  readonly #call: StreamCall;
  readonly #encode: EncodeLeader;
  readonly #stream: WatchCalls;

  #name: Uint8Array | undefined;
  #watchId: WatchId | undefined;
  /** Key of the observed leader. If undefined, the first new key becomes the leader. */
  #leader: Uint8Array | undefined;
  #isOver = false;

  constructor(member: MemberService, call: StreamCall, encode: EncodeLeader) {
    this.#member = member;
    this.#call = call;
    this.#encode = encode;
    this.#stream = member.watches.open(this);
  }

  onMessage(message: Uint8Array): void {
    // Accept one request. grpc-go's server also ignores further ones.
    if (this.#name !== undefined || this.#isOver) return;

    const request = decodeLeaderRequest(message);
    if (request instanceof Malformed) {
      this.#end(errMalformed(request.reason));
      return;
    }

    this.#name = copyBytes(request.name);
    this.#member.readIndex({
      onReady: () => this.#check(),
      onRejected: (error) => this.#end(toClientError(error)),
    });
  }

  onHalfClose(): void {}

  onDrain(): void {
    if (!this.#isOver) this.#stream.drained();
  }

  onCancel(): void {
    this.#isOver = true;
    this.#stream.close();
  }

  onEvents(id: WatchId, { events, revision }: EventMessage): boolean {
    let hasSpace = true;
    for (const event of events) {
      // After a change of leader, the remaining events are read again by a new watcher.
      if (id !== this.#watchId) break;

      const { isDelete, row } = eventRow(event);
      if (isDelete) {
        this.#leave(() => this.#check());
      } else if (this.#leader !== undefined) {
        if (!this.#write(row, revision)) hasSpace = false;
      } else {
        const modRevision = rowModRevision(row);
        const leader = copyBytes(rowKey(row));
        if (!this.#write(row, modRevision)) hasSpace = false;
        this.#leave(() => this.#follow(leader, modRevision + 1));
      }
    }
    return hasSpace;
  }

  /** Looks for the leader again, since the deletion of its key may have been compacted. */
  onCompacted(id: WatchId): boolean {
    if (id === this.#watchId) this.#leave(() => this.#check());
    return true;
  }

  onProgress(): boolean {
    return true;
  }

  /** Ends the call later, since the hub is still running. */
  onDenied(_id: WatchId, error: EtcdError): void {
    queueMicrotask(() => this.#end(toClientError(error)));
  }

  onStopped(): void {
    this.#isOver = true;
    this.#call.fail(errStopped);
  }

  #check(): void {
    const name = this.#name;
    if (this.#isOver || name === undefined) return;

    try {
      this.#findLeader(name);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#end(toClientError(error));
    }
  }

  /** @throws {EtcdError} if the caller may not read the election's keys. */
  #findLeader(name: Uint8Array): void {
    const first = readLeaderRow(this.#member.state, name);
    if (first === undefined) {
      this.#leader = undefined;
      const range = { key: queuePrefix(name), rangeEnd: queueEnd(name) };
      this.#watch({ ...range, start: 0, wants: { ...plainWatch, noDelete: true } });
      return;
    }

    if (!this.#write(first.row, first.revision)) this.#stream.stall();
    this.#follow(copyBytes(rowKey(first.row)), first.revision + 1);
  }

  #follow(leader: Uint8Array, from: number): void {
    // The hub checks only existing watchers, and the previous one is already cancelled.
    const key = toLatin1(leader);
    const denied = this.#member.access.guard()({ from: key, to: `${key}\0` });
    if (denied !== undefined) {
      this.#end(toClientError(denied));
      return;
    }

    this.#leader = leader;
    this.#watch({ key: leader, rangeEnd: emptyBytes, start: from, wants: plainWatch });
  }

  #watch(spec: Omit<WatchSpec, "id">): void {
    if (this.#isOver) return;
    const id = this.#stream.create({ ...spec, id: 0 });
    if (typeof id === "string") this.#end(errTooManyRequests);
    else this.#watchId = id;
  }

  /** Cancels the watcher later, since the hub is still running, and then calls `next`. */
  #leave(next: () => void): void {
    const id = this.#watchId;
    this.#watchId = undefined;
    queueMicrotask(() => {
      if (this.#isOver || id === undefined) return;
      this.#stream.cancel(id);
      next();
    });
  }

  #write(row: Uint8Array, revision: number): boolean {
    try {
      return this.#call.write(this.#encode(row, revision));
    } catch (error) {
      // The response exceeds the send limit.
      if (!(error instanceof EtcdError)) throw error;
      queueMicrotask(() => this.#end(error));
      return false;
    }
  }

  #end(error: EtcdError): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#stream.close();
    this.#call.fail(error);
  }
}

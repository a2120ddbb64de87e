// The Watch service. It passes the requests of a stream to the hub, and sends the hub's events as
// messages. Watchers that get the same events share their encoded bytes; only the head of the
// message differs.

import { copyBytes } from "../base/bytes.ts";
import type { Client } from "../base/collections/fairQueue.ts";
import {
  EtcdError,
  errCompacted,
  errLearnerRejects,
  errMalformed,
  errResponseBacklog,
  errStopped,
  errWatchInterrupted,
  reasonDuplicateId,
  reasonEmptyRange,
  reasonTooManyWatchers,
  statusNames,
} from "../base/errors.ts";
import { clientOf as queueClientOf } from "../member/requester.ts";
import type { MemberService, ReadTimes } from "../member/service.ts";
import type { WatchCalls } from "../member/watches.ts";
import { withinSendLimit } from "../protocol/proto/rangeParts.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import {
  type WatchCreateRequest,
  WatchFilter,
  type WatchHead,
  type WatchId,
} from "../protocol/proto/watch.ts";
import {
  decodeWatchRequest,
  encodeWatchResponse,
  writeWatchHead,
} from "../protocol/proto/watchCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import type { Access } from "../state/auth/access.ts";
import type { WatchFlags } from "../state/watch/flags.ts";
import type { EventMessage } from "../state/watch/message.ts";
import type { CreateRejection, WatchSink } from "../state/watch/stream.ts";
import { bufferedBytesMax, bufferedMessagesMax } from "./auth/bufferedStream.ts";
import { needsConfirmation } from "./auth/denials.ts";
import type { UserLimits } from "./auth/userLimits.ts";
import {
  noopStreamHandler,
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
} from "./call.ts";
import type { Headers } from "./header.ts";
import { type CallObservers, identifyClient } from "./observers/callObservers.ts";
import type { ClientId } from "./observers/clientId.ts";

/** Watch id for messages about the whole stream. */
const allWatchesId = -1;

/** The limit on responses that wait behind a long revision. It holds about 80,000 of them. */
const queuedBytesMax = 4 << 20;

const cancelReasons: Readonly<Record<CreateRejection, string>> = {
  emptyRange: reasonEmptyRange,
  duplicateId: reasonDuplicateId,
  tooMany: reasonTooManyWatchers,
};

const firstKey = new Uint8Array(1);
const plainHead: WatchHead = {
  watchId: 0,
  created: false,
  canceled: false,
  compactRevision: 0,
  cancelReason: "",
  fragment: false,
};

export class WatchService {
  readonly #member: MemberService;
  readonly #responses: WatchResponses;
  readonly #observers: CallObservers;
  readonly #userLimits: UserLimits | undefined;

  constructor(
    member: MemberService,
    headers: Headers,
    writer: Writer,
    observers: CallObservers,
    userLimits?: UserLimits,
  ) {
    this.#userLimits = userLimits;
    this.#observers = observers;
    this.#member = member;
    this.#responses = new WatchResponses(headers, writer);
  }

  readonly watch: StreamMethod = (call) => {
    if (!this.#member.rejectsClients) {
      return new WatchCall(this.#member, this.#responses, call, this.#observers, this.#userLimits);
    }
    call.fail(errLearnerRejects);
    return noopStreamHandler;
  };
}

class WatchCall implements StreamHandler, WatchSink {
  readonly client: ClientId;
  readonly queueClient: Client;

  readonly #observers: CallObservers;
  readonly #responses: WatchResponses;
  readonly #call: StreamCall;
  readonly #access: Access;
  readonly #times: ReadTimes;
  readonly #stream: WatchCalls;
  readonly #member: MemberService;

  /** A denied request and all later ones, while a quorum round confirms the denial (denials.ts). */
  #held: { readonly messages: Uint8Array[]; bytes: number } | undefined;
  readonly #userLimits: UserLimits | undefined;
  /** The responses that must wait until all parts and fragments of one revision are sent. */
  #queued: { readonly messages: Uint8Array[]; bytes: number } | undefined;
  /** See `CapacityWaiter`. */
  readonly hasOwnLimit = true;
  #isMidMessage = false;
  #isEnded = false;

  constructor(
    member: MemberService,
    responses: WatchResponses,
    call: StreamCall,
    observers: CallObservers,
    userLimits: UserLimits | undefined,
  ) {
    this.#userLimits = userLimits;
    this.client = identifyClient(call, member.access);
    this.queueClient = queueClientOf({ call, user: member.access.userName });
    this.#observers = observers;
    this.#responses = responses;
    this.#call = call;
    this.#member = member;
    this.#times = member.times;
    this.#access = member.access;
    this.#stream = member.watches.open(this);
  }

  onMessage(message: Uint8Array): void {
    const held = this.#held;
    if (held === undefined) {
      this.#serve(message, { isFinal: false });
      return;
    }

    held.bytes += message.length;
    held.messages.push(Buffer.from(message));
    const isFull = held.messages.length >= bufferedMessagesMax || held.bytes > bufferedBytesMax;
    if (isFull) this.#release();
  }

  /** @param isFinal whether a denial is sent without a quorum round. */
  #serve(message: Uint8Array, { isFinal }: { isFinal: boolean }): void {
    if (this.#isEnded) return;
    const request = decodeWatchRequest(message);
    if (request instanceof Malformed) {
      this.#end(errMalformed(request.reason));
      return;
    }

    switch (request.kind) {
      case "create":
        this.#create(request.create, isFinal ? undefined : message);
        break;
      case "cancel":
        if (this.#stream.cancel(request.watchId)) {
          this.#sendControl({ ...plainHead, watchId: request.watchId, canceled: true });
        }
        break;
      case "progress":
        this.#stream.requestProgress();
        break;
      case "none":
        // etcd ignores unknown requests.
        break;
    }
  }

  /** As in etcd, only new watches are rejected; running ones outlive the token's expiry. */
  onUnauthenticated(message: Uint8Array, error: EtcdError): boolean {
    this.#release();
    const request = decodeWatchRequest(message);
    if (request instanceof Malformed || request.kind !== "create") this.onMessage(message);
    else if (!this.#isEnded) this.#reject(statusText(error));
    return true;
  }

  /** Events are still sent, since the client may still listen. */
  onHalfClose(): void {}

  onDrain(): void {
    if (!this.#isEnded) this.#stream.drained();
  }

  onCancel(): void {
    this.#isEnded = true;
    this.#stream.close();
  }

  mustPostpone(bytes: number): boolean {
    return this.#call.mustPostpone?.(bytes, this) === true;
  }

  onCapacity(): void {
    this.onDrain();
  }

  onEvents(watchId: WatchId, message: EventMessage): boolean {
    if (this.#isEnded) return false;

    this.#observers.load?.onWatchEvents(
      this.client,
      this.#stream.watchers.get(watchId)?.span.interval,
      message.bytes,
    );

    try {
      const hasSpace = this.#writeEvents(watchId, message);
      if (message.laterBytes === 0 && !message.fragment) return this.#writeQueued(hasSpace);
      this.#queued ??= { messages: [], bytes: 0 };
      return hasSpace;
    } catch (error) {
      // The response exceeds the send limit.
      if (!(error instanceof EtcdError)) throw error;
      this.#endLater(error);
      return false;
    }
  }

  /** @throws {EtcdError} if the response exceeds the send limit. */
  #writeEvents(watchId: WatchId, message: EventMessage): boolean {
    const { parts, laterBytes } = message;
    const isFirstPart = !this.#isMidMessage;
    this.#isMidMessage = laterBytes > 0;

    if (!isFirstPart) return this.#call.writeInParts(parts, laterBytes);
    if (laterBytes === 0) return this.#call.write(this.#responses.events(watchId, message));
    return this.#call.writeInParts(this.#responses.firstParts(watchId, message), laterBytes);
  }

  #writeQueued(hadSpace: boolean): boolean {
    const queued = this.#queued;
    if (queued === undefined) return hadSpace;
    this.#queued = undefined;

    let hasSpace = hadSpace;
    for (const message of queued.messages) hasSpace = this.#writeTimed("control", message);
    return hasSpace;
  }

  onCompacted(watchId: WatchId, compactRevision: number): boolean {
    const head = { ...plainHead, watchId, canceled: true, compactRevision };
    return !this.#isEnded && this.#call.write(this.#responses.withoutRevision(head));
  }

  onProgress(watchId: WatchId | undefined, revision: number): boolean {
    const head = { ...plainHead, watchId: watchId ?? allWatchesId };
    return this.#writeTimed("progress", this.#responses.at(revision, head));
  }

  onDenied(watchId: WatchId, error: EtcdError): void {
    const cancelReason = statusText(error);
    if (error === errWatchInterrupted) this.#endLater(error);
    else this.#sendControl({ ...plainHead, watchId, canceled: true, cancelReason });
  }

  onStopped(): void {
    this.#isEnded = true;
    this.#call.fail(errStopped);
  }

  #hold(message: Uint8Array): void {
    const held = { messages: [Buffer.from(message)], bytes: message.length };
    this.#held = held;

    this.#member.readIndex({
      onReady: () => {
        if (this.#held === held) this.#release();
      },
      onRejected: (error) => {
        if (this.#held === held && !this.#isEnded) this.#end(error);
      },
    });
  }

  #release(): void {
    const messages = this.#held?.messages ?? [];
    this.#held = undefined;
    for (const message of messages) this.#serve(message, { isFinal: true });
  }

  /** @param message the encoded request, if it may be held. */
  #create(create: WatchCreateRequest, message: Uint8Array | undefined): void {
    if (create.startRevision < 0) {
      this.#reject(errCompacted.message);
      return;
    }

    const key = create.key.length === 0 ? firstKey : create.key;
    const denied = this.#access.read({ key, rangeEnd: create.rangeEnd });
    if (denied !== undefined) {
      if (message && needsConfirmation(this.#member, this.#call, denied)) this.#hold(message);
      else this.#reject(statusText(denied));
      return;
    }

    const isAllowed = this.#userLimits?.allowsWatcher(
      this.#access.userName,
      this.#stream.clientWatcherCount,
    );
    if (isAllowed === false) {
      this.#reject(reasonTooManyWatchers);
      return;
    }

    const id = this.#stream.create({
      key,
      rangeEnd: create.rangeEnd,
      start: create.startRevision,
      wants: toWatchFlags(create),
      id: create.watchId,
    });
    if (typeof id === "string") this.#reject(cancelReasons[id]);
    else this.#sendControl({ ...plainHead, watchId: id, created: true });
  }

  #reject(cancelReason: string): void {
    this.#sendControl({
      ...plainHead,
      watchId: allWatchesId,
      created: true,
      canceled: true,
      cancelReason,
    });
  }

  #sendControl(head: WatchHead): void {
    const message = this.#responses.now(head);
    const queued = this.#queued;
    if (queued === undefined) {
      if (!this.#writeTimed("control", message)) this.#stream.stall();
      return;
    }

    queued.messages.push(copyBytes(message));
    queued.bytes += message.length;
    if (queued.bytes > queuedBytesMax) this.#endLater(errResponseBacklog);
  }

  #writeTimed(kind: "control" | "progress", message: Uint8Array): boolean {
    if (this.#isEnded) return false;
    const sinceMs = this.#times.nowMs();
    const hasSpace = this.#call.write(message);
    this.#times.requests.watchSec[kind].observe((this.#times.nowMs() - sinceMs) / 1_000);
    return hasSpace;
  }

  /** Ends the call after an error that occurs while the hub is running. Nothing more is sent. */
  #endLater(error: EtcdError): void {
    if (!this.#isEnded) queueMicrotask(() => this.#end(error));
    this.#isEnded = true;
  }

  #end(error: EtcdError): void {
    this.#isEnded = true;
    this.#stream.close();
    this.#call.fail(error);
  }
}

/** Formats an error as Go's gRPC does. etcd uses this as the reason why a watch was rejected. */
const statusText = ({ code, message }: EtcdError): string =>
  `rpc error: code = ${statusNames[code]} desc = ${message}`;

function toWatchFlags(create: WatchCreateRequest): WatchFlags {
  const { prevKv, filters, fragment } = create;
  return {
    prevKv,
    noPut: filters.includes(WatchFilter.noPut),
    noDelete: filters.includes(WatchFilter.noDelete),
    fragment,
    progress: create.progressNotify,
  };
}

/** Encodes responses. Each is valid until the next one is encoded. */
class WatchResponses {
  readonly #headers: Headers;
  readonly #writer: Writer;
  /** Contains the events of `#message`. The head of each watcher is written before them. */
  readonly #eventWriter = new Writer();
  #message: EventMessage | undefined;
  #encodedEventsLength = 0;

  constructor(headers: Headers, writer: Writer) {
    this.#headers = headers;
    this.#writer = writer;
  }

  now(head: WatchHead): Uint8Array {
    return encodeWatchResponse(this.#writer, this.#headers.current(), head);
  }

  at(revision: number, head: WatchHead): Uint8Array {
    return encodeWatchResponse(this.#writer, this.#headers.at(revision), head);
  }

  withoutRevision(head: WatchHead): Uint8Array {
    return encodeWatchResponse(this.#writer, this.#headers.withoutRevision(), head);
  }

  /** @throws {EtcdError} if the message exceeds the send limit. */
  events(watchId: WatchId, message: EventMessage): Uint8Array {
    if (message !== this.#message) this.#writeEvents(message);
    this.#eventWriter.rewind(this.#encodedEventsLength);

    const { fragment } = message;
    const head = fragment ? { ...plainHead, watchId, fragment } : { ...plainHead, watchId };
    writeWatchHead(this.#eventWriter, this.#headers.at(message.revision), head);
    return this.#eventWriter.view();
  }

  /** Encodes the head and the first events of a long message. These parts stay valid. */
  firstParts(watchId: WatchId, message: EventMessage): readonly Uint8Array[] {
    const { revision, fragment, parts, laterBytes } = message;
    const first = [copyBytes(this.at(revision, { ...plainHead, watchId, fragment })), ...parts];
    withinSendLimit([...first, { length: laterBytes }]);
    return first;
  }

  #writeEvents(message: EventMessage): void {
    // If this throws, the next watcher starts the message again.
    this.#message = undefined;
    this.#eventWriter.finish();

    for (let i = message.parts.length - 1; i >= 0; i--) {
      const part = message.parts[i];
      if (part !== undefined) this.#eventWriter.raw(part);
    }

    this.#encodedEventsLength = this.#eventWriter.mark();
    this.#message = message;
  }
}

// Watches that share one stream, to the leader if it is known. If the stream ends, each watch
// continues on a new one after its last received event.
import {
  EtcdError,
  errMalformed,
  reasonDuplicateId,
  reasonEmptyRange,
  StatusCode,
} from "../../base/errors.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { WatchResponse } from "../../protocol/proto/watch.ts";
import { decodeWatchResponse, encodeWatchRequest } from "../../protocol/proto/watchCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { clientClosed, isTooLarge } from "../callError.ts";
import { isLoggedOut } from "../connection/authChannel.ts";
import type { Channel, ClientStream } from "../connection/channel.ts";
import { Backoff, errReconnected, errStreamEnded, isTransient } from "../connection/retry.ts";
import { ownResponse } from "../kv/results.ts";
import { realTime } from "../platform.ts";
import { warnOnce } from "../warnOnce.ts";
import type { Watch } from "./watch.ts";
import { CompactedError } from "./watchEvent.ts";

const path = "/etcdserverpb.Watch/Watch";
/** The watch ID of messages about the whole stream. */
const streamWatchId = -1;
/** A stream that lasts this long has worked, even without events. */
const stableStreamMs = 2_000;
const emptyStreamsMax = 10;
const errSilent = new EtcdError(StatusCode.unavailable, "the member does not respond");

interface StreamOwner {
  /** The token has expired. The stream keeps its running watches, and must get no others. */
  onExpired(): void;
  /** Receives the watches that an expired stream cannot start or resume. */
  resumeElsewhere(watches: readonly Watch[]): void;
}

export class WatchStream {
  readonly #channel: Channel;
  readonly #owner: StreamOwner;
  readonly #writer = new Writer();
  readonly #backoff = new Backoff();

  /** Watches on the stream, by their id. */
  readonly #live = new Map<number, Watch>();
  readonly #ids = new Map<Watch, number>();
  /** Ids of unconfirmed watches. Members respond in this order, but etcd's gRPC proxy does not. */
  readonly #unconfirmed = new Set<number>();
  /** Watches without a stream. */
  readonly #waiting = new Set<Watch>();

  #stream: ClientStream | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** etcd's gRPC proxy ignores requested IDs, and numbers the watches of each stream from 0. */
  #nextId = 0;
  /** Whether each watch waits for the response to the previous one, to identify a rejected one. */
  #createsSingly = false;
  /** When the stream accepted its first watch. */
  #acceptedMs: number | undefined;
  /**
   * The number of consecutive streams that accepted a watch and ended without a response for it.
   */
  #emptyStreamCount = 0;
  /** Fragments are requested only once a message was too large, as etcd splits messages slowly. */
  #wantsFragments = false;
  /** The events of the fragments so far. Those of different watches are not interleaved. */
  #fragments: WatchResponse["events"][] = [];
  #isExpired = false;
  #closed = false;

  constructor(channel: Channel, owner: StreamOwner) {
    this.#channel = channel;
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#live.size === 0 && this.#waiting.size === 0;
  }

  begin(watch: Watch): void {
    if (this.#closed) {
      queueMicrotask(() => watch.onFailed(clientClosed()));
      return;
    }

    this.#waiting.add(watch);
    // New watches must also wait for the pause after a failure.
    if (this.#timer === undefined) this.#createAll();
  }

  leave(watch: Watch): void {
    this.#waiting.delete(watch);
    const id = this.#ids.get(watch);
    if (id !== undefined) {
      this.#forget(watch, id);
      this.#cancel(id);
    }
    if (this.isEmpty) this.#closeStream();
  }

  /** Ends the stream, and returns its watches without failing them. */
  takeAll(): readonly Watch[] {
    const all = [...this.#live.values(), ...this.#waiting];
    this.#live.clear();
    this.#ids.clear();
    this.#waiting.clear();
    this.#closeStream();
    return all;
  }

  /** Fails all watches. */
  close(): void {
    this.#closed = true;
    this.#failAll(clientClosed());
  }

  #createAll(): void {
    if (this.#waiting.size === 0) return;

    this.#stream ??= this.#open();
    for (const watch of this.#waiting) {
      if (this.#createsSingly && this.#unconfirmed.size > 0) return;

      this.#waiting.delete(watch);
      const id = this.#nextId;
      this.#nextId++;
      this.#live.set(id, watch);
      this.#ids.set(watch, id);
      this.#unconfirmed.add(id);
      const create = watch.request(id, this.#wantsFragments);
      this.#stream.send(encodeWatchRequest(this.#writer, { kind: "create", create }));
    }
  }

  #open(): ClientStream {
    let stream: ClientStream | undefined;
    this.#nextId = 0;
    this.#fragments = [];
    this.#acceptedMs = undefined;

    const isCurrent = (): boolean => stream !== undefined && stream === this.#stream;
    stream = this.#channel.stream(
      path,
      {
        onMessage: (message) => {
          if (isCurrent()) this.#onMessage(message);
        },
        onEnd: (error) => {
          if (isCurrent()) this.#onEnd(error ?? errStreamEnded);
        },
        onSilent: () => {
          for (const watch of [...this.#live.values()]) {
            if (!watch.resumes) watch.onFailed(errSilent);
          }
        },
      },
      { followsLeader: true },
    );
    return stream;
  }

  #onMessage(message: Uint8Array): void {
    const response = decodeWatchResponse(ownResponse(message));
    if (response instanceof Malformed) {
      this.#failAll(errMalformed(response.reason));
      return;
    }

    if (response.created) this.#acceptedMs ??= realTime.nowMs();
    else if (!response.fragment) this.#onWorking();

    if (response.fragment) this.#fragments.push(response.events);
    else if (response.created && response.canceled) this.#onRejected(response);
    else if (response.created) this.#onCreated(response);
    else if (response.watchId === streamWatchId) this.#onProgress(response.header.revision);
    else this.#onResponse(response);
  }

  #onCreated({ watchId, header }: WatchResponse): void {
    const id = Number(watchId);
    this.#live.get(id)?.onCreated(header.revision);
    this.#onSettled(id);
  }

  /** A rejection has no ID. A member's is for the oldest request, but the proxy's can be for any. */
  #onRejected(response: WatchResponse): void {
    if (this.#isExpired) return;
    if (this.#isLoggedOut(response)) {
      const hasRunningWatch = [...this.#live.keys()].some((id) => !this.#unconfirmed.has(id));
      if (hasRunningWatch) this.#expire();
      else this.#logInAgain();
      return;
    }

    const isFromProxy = response.header.memberId === 0n;
    if (isFromProxy && this.#unconfirmed.size > 1) {
      this.#createsSingly = true;
      this.#reopen();
      return;
    }

    const [id] = this.#unconfirmed;
    if (id === undefined) return;
    // The proxy gives this number to the next watch.
    if (isFromProxy) this.#nextId = id;

    const watch = this.#live.get(id);
    if (watch !== undefined) this.#fail(watch, id, toCancelError(response.cancelReason));
    this.#onSettled(id);
  }

  /** Called when the request for a watch can have no further response. */
  #onSettled(id: number): void {
    if (!this.#unconfirmed.delete(id)) return;
    this.#createsSingly &&= this.#waiting.size > 0;
    this.#createAll();
  }

  #onResponse(response: WatchResponse): void {
    const id = Number(response.watchId);
    const earlier = response.events.length > 0 ? this.#fragments.splice(0) : [];
    // The proxy does not confirm a watch that the client has cancelled meanwhile.
    if (response.canceled) this.#onSettled(id);
    const watch = this.#live.get(id);
    if (watch === undefined) return;

    const { canceled, compactRevision, cancelReason, events, header } = response;
    if (this.#isLoggedOut(response)) {
      this.#logInAgain();
    } else if (canceled && compactRevision > 0) {
      this.#cancel(id);
      this.#fail(watch, id, new CompactedError(compactRevision));
    } else if (canceled) {
      this.#fail(watch, id, toCancelError(cancelReason));
    } else if (events.length > 0) {
      watch.onEvents(earlier.length > 0 ? [...earlier, events].flat() : events);
    } else {
      watch.onProgress(header.revision);
    }
  }

  #onProgress(revision: number): void {
    for (const [id, watch] of this.#live) {
      if (!this.#unconfirmed.has(id)) watch.onProgress(revision);
    }
  }

  #isLoggedOut({ canceled, cancelReason }: WatchResponse): boolean {
    return canceled && this.#channel.logInAgain !== undefined && isLoggedOut(cancelReason);
  }

  /** Gives up the watches that the stream has not accepted. */
  #expire(): void {
    this.#isExpired = true;
    this.#channel.logInAgain?.();

    const rejected: Watch[] = [];
    for (const id of this.#unconfirmed) {
      const watch = this.#live.get(id);
      if (watch === undefined) continue;
      this.#forget(watch, id);
      this.#cancel(id);
      rejected.push(watch);
    }
    const unstarted = [...rejected, ...this.#waiting];
    this.#unconfirmed.clear();
    this.#waiting.clear();

    this.#owner.onExpired();
    this.#owner.resumeElsewhere(unstarted);
  }

  /** Opens a new stream after a login, since the user of a stream cannot change. */
  #logInAgain(): void {
    this.#channel.logInAgain?.();
    this.#reopen();
  }

  #reopen(): void {
    this.#stream?.cancel();
    this.#onEnd(errStreamEnded);
  }

  #onEnd(error: EtcdError): void {
    this.#stream = undefined;
    const needsFragments = isTooLarge(error) && !this.#wantsFragments;
    this.#wantsFragments ||= needsFragments;
    if (this.#channel.closed) {
      this.#failAll(clientClosed());
      return;
    }
    if (!isTransient(error) && !needsFragments) {
      this.#failAll(error);
      return;
    }

    const interrupted = [...this.#live.values()];
    this.#live.clear();
    this.#ids.clear();
    this.#unconfirmed.clear();
    for (const watch of interrupted) {
      if (watch.resumes || needsFragments || error === errReconnected) this.#waiting.add(watch);
      else watch.onFailed(error);
    }
    if (this.#isExpired) this.#owner.resumeElsewhere(this.takeAll());
    if (this.#waiting.size === 0) return;

    this.#channel.onUnreportedFailure?.();
    if (error === errReconnected) {
      // After a pause, the calls of a busy program may have used up the next connection too.
      this.#onWorking();
      this.#createAll();
      return;
    }

    if (this.#acceptedMs !== undefined) {
      this.#countAccepted(realTime.nowMs() - this.#acceptedMs, error);
    }
    this.#timer = realTime.start(() => {
      this.#timer = undefined;
      this.#createAll();
    }, this.#backoff.failed());
  }

  /** Warns if streams keep ending early, as when a proxy ends each at the same long message. */
  #countAccepted(lastedMs: number, error: EtcdError): void {
    if (lastedMs >= stableStreamMs) {
      this.#onWorking();
      return;
    }

    this.#emptyStreamCount++;
    if (this.#emptyStreamCount === emptyStreamsMax) {
      warnOnce(
        `a watch is interrupted repeatedly before its next event (${error.message})`,
        () => "check whether a proxy limits the size of messages",
        "QUORLET_WATCH_INTERRUPTED",
      );
    }
  }

  #onWorking(): void {
    this.#backoff.succeeded();
    this.#emptyStreamCount = 0;
  }

  #failAll(error: EtcdError): void {
    for (const watch of this.takeAll()) watch.onFailed(error);
  }

  #fail(watch: Watch, id: number, error: EtcdError): void {
    this.#forget(watch, id);
    watch.onFailed(error);
  }

  #forget(watch: Watch, id: number): void {
    this.#live.delete(id);
    this.#ids.delete(watch);
  }

  #cancel(id: number): void {
    this.#stream?.send(encodeWatchRequest(this.#writer, { kind: "cancel", watchId: id }));
  }

  // A stream without watches would keep the process alive.
  #closeStream(): void {
    this.#stream?.cancel();
    this.#stream = undefined;
    this.#unconfirmed.clear();
    realTime.stop(this.#timer);
    this.#timer = undefined;
  }
}

/** Creates an error for a cancellation, which has a message but no code. */
function toCancelError(reason: string): EtcdError {
  const { invalidArgument, permissionDenied, unknown } = StatusCode;
  if (reason === reasonEmptyRange || reason === reasonDuplicateId) {
    return new EtcdError(invalidArgument, reason);
  }
  const denied = reason.endsWith("permission denied");
  return new EtcdError(denied ? permissionDenied : unknown, reason);
}

// The requests with which a client examines the member of one connection. Unlike the calls of the
// application, they are never moved or repeated, and do not keep the process alive.
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { EtcdError, errInvalidAuthToken, StatusCode } from "../../base/errors.ts";
import type { BatchedCallHead, Failure } from "../../protocol/batch/callBatch.ts";
import { deadlineExceeded } from "../callError.ts";
import { quietTimer } from "../platform.ts";
import type { ClosingPaths } from "./closingPaths.ts";
import { isFromMember, streamReset, toError } from "./proxyErrors.ts";
import { handshakeMsDefault, type Transport } from "./transport.ts";

/** The credit of a stream. Only its first message is read. */
const creditBytes = 65_536;
const errClosed = new EtcdError(StatusCode.canceled, "the connection was closed");
const errReturned = new EtcdError(StatusCode.canceled, "the connection is draining");
const errAvoided = new EtcdError(StatusCode.unimplemented, "a proxy closes at this request");

export interface ProbeRequest {
  readonly path: string;
  readonly message?: Uint8Array;
  /** The method is a stream, whose first message counts as the response. */
  readonly isStream?: boolean;
  readonly requiresLeader?: boolean;
  /** Leaves out the client's token. */
  readonly omitsToken?: boolean;
  /** The program cannot work without this method, so it is never taken for one that is blocked. */
  readonly isEssential?: boolean;
  /** Includes the time until the connection is open. */
  readonly timeoutMs?: number | undefined;
}

interface PendingProbe {
  resolve(message: Uint8Array): void;
  reject(error: EtcdError): void;
  readonly request: ProbeRequest;
  readonly timer: { stop(): void };
}

interface ProbeOutput {
  createHead(path: string): { readonly id: number; readonly method: number };
  /** @param method is defined first. */
  write(write: (transport: Transport) => void, method?: number): void;
  /** The header "token" of the connection's calls, if they have one. */
  token(): string | undefined;
  /** It is undefined if no proxy can see the paths. */
  closingPaths(): ClosingPaths | undefined;
}

export class Probes {
  readonly #output: ProbeOutput;
  readonly #pending = new Map<number, PendingProbe>();
  /** An expired token must not be sent with every probe, since servers log it. */
  #expiredToken: string | undefined;
  #isClosed = false;
  #wasInterrupted = false;

  constructor(output: ProbeOutput) {
    this.#output = output;
  }

  /** Whether a request for this path would be denied without being sent. */
  avoids(path: string): boolean {
    return this.#output.closingPaths()?.has(path) === true;
  }

  listIds(): Iterable<number> {
    return this.#pending.keys();
  }

  /** @throws {EtcdError} */
  request(request: ProbeRequest): Promise<Uint8Array> {
    if (this.#isClosed) return Promise.reject(errClosed);
    if (this.avoids(request.path)) return Promise.reject(errAvoided);

    return new Promise((resolve, reject) => {
      const { timeoutMs = handshakeMsDefault } = request;
      const { id, method } = this.#output.createHead(request.path);
      const timer = quietTimer(() => {
        this.#cancel(id);
        this.onFailure(id, deadlineExceeded());
      }, timeoutMs);
      this.#pending.set(id, { resolve, reject, request, timer });
      this.#send(request, { id, method, timeoutMs });
    });
  }

  #send(request: ProbeRequest, head: BatchedCallHead): void {
    const { message = emptyBytes, requiresLeader = false } = request;
    const { id, method } = head;

    // A transport has only headers that apply to all later calls.
    const omitsToken = request.omitsToken || this.#output.token() === this.#expiredToken;
    const token = omitsToken ? this.#output.token() : undefined;
    this.#output.write((transport) => {
      if (token !== undefined) transport.header("token", "");

      if (request.isStream) {
        transport.open({ id, method, creditBytes, flags: 0 });
        transport.message(id, message);
      } else {
        transport.call({ ...head, requiresLeader }, message);
      }

      if (token !== undefined) transport.header("token", token);
    }, method);
  }

  onResponse(id: number, message: Uint8Array): void {
    const probe = this.#take(id);
    if (probe === undefined) return;

    this.#output.closingPaths()?.onPassed(probe.request.path);
    if (probe.request.isStream) this.#cancel(id);
    probe.resolve(copyBytes(message));
  }

  /** @returns false if the ID is not that of a pending probe. */
  onFailure(id: number, failure: Failure): boolean {
    const probe = this.#take(id);
    if (probe === undefined) return false;

    if (failure.message === errInvalidAuthToken.message) this.#expiredToken = this.#output.token();
    if (isFromMember(failure)) this.#output.closingPaths()?.onPassed(probe.request.path);
    // HAProxy resets the stream before it closes the connection.
    const isInterrupted = failure === errClosed || failure.message === streamReset.message;
    if (isInterrupted) this.#onInterrupted(probe);
    probe.reject(toError(failure));
    return true;
  }

  /** A probe that the server has not processed says nothing about the member or a proxy. */
  onReturned(id: number): void {
    this.#take(id)?.reject(errReturned);
  }

  /** Only the first probe can be the cause. Later ones fail with the connection. */
  #onInterrupted({ request }: PendingProbe): void {
    if (request.isEssential || this.#wasInterrupted) return;
    this.#wasInterrupted = true;
    this.#output.closingPaths()?.onClosed(request.path);
  }

  close(): void {
    this.#isClosed = true;
    for (const id of [...this.#pending.keys()]) this.onFailure(id, errClosed);
  }

  #cancel(id: number): void {
    this.#output.write((transport) => transport.cancel(id));
  }

  #take(id: number): PendingProbe | undefined {
    const probe = this.#pending.get(id);
    this.#pending.delete(id);
    probe?.timer.stop();
    return probe;
  }
}

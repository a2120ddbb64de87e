// The requests with which a client examines the member of one connection. Unlike the calls of the
// application, they are never moved or repeated, and do not keep the process alive.
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { EtcdError, errInvalidAuthToken, StatusCode } from "../../base/errors.ts";
import type { BatchedCallHead, Failure } from "../../protocol/batch/callBatch.ts";
import { deadlineExceeded } from "../callError.ts";
import { quietTimer } from "../platform.ts";
import { toError } from "./proxyErrors.ts";
import { handshakeMsDefault, type Transport } from "./transport.ts";

/** The credit of a stream. Only its first message is read. */
const creditBytes = 65_536;
const errClosed = new EtcdError(StatusCode.canceled, "the connection was closed");

export interface ProbeRequest {
  readonly path: string;
  readonly message?: Uint8Array;
  /** The method is a stream, whose first message counts as the response. */
  readonly isStream?: boolean;
  readonly requiresLeader?: boolean;
  /** Leaves out the client's token. */
  readonly omitsToken?: boolean;
  /** Includes the time until the connection is open. */
  readonly timeoutMs?: number | undefined;
}

interface PendingProbe {
  resolve(message: Uint8Array): void;
  reject(error: EtcdError): void;
  readonly isStream: boolean;
  readonly timer: { stop(): void };
}

interface ProbeOutput {
  createHead(path: string): { readonly id: number; readonly method: number };
  /** @param method is defined first. */
  write(write: (transport: Transport) => void, method?: number): void;
  /** The header "token" of the connection's calls, if they have one. */
  token(): string | undefined;
}

export class Probes {
  readonly #output: ProbeOutput;
  readonly #pending = new Map<number, PendingProbe>();
  /** An expired token must not be sent with every probe, since servers log it. */
  #expiredToken: string | undefined;
  #isClosed = false;

  constructor(output: ProbeOutput) {
    this.#output = output;
  }

  /** @throws {EtcdError} */
  request(request: ProbeRequest): Promise<Uint8Array> {
    if (this.#isClosed) return Promise.reject(errClosed);

    return new Promise((resolve, reject) => {
      const { isStream = false, timeoutMs = handshakeMsDefault } = request;
      const { id, method } = this.#output.createHead(request.path);
      const timer = quietTimer(() => {
        this.#cancel(id);
        this.onFailure(id, deadlineExceeded());
      }, timeoutMs);
      this.#pending.set(id, { resolve, reject, isStream, timer });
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
    if (probe?.isStream) this.#cancel(id);
    probe?.resolve(copyBytes(message));
  }

  /** @returns false if the ID is not that of a pending probe. */
  onFailure(id: number, failure: Failure): boolean {
    const probe = this.#take(id);
    if (probe === undefined) return false;

    if (failure.message === errInvalidAuthToken.message) this.#expiredToken = this.#output.token();
    probe.reject(toError(failure));
    return true;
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

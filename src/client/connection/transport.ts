// The interface between a connection to a member and the transport that carries its calls: batches
// over a MessagePort or a WebSocket, or gRPC.
import { type ConnectFailure, createFailure } from "../../net/connectFailure.ts";
import {
  type BatchedCallHead,
  BatchWriter,
  goAwayHeader,
  type OpenHead,
  type ResponseVisitor,
} from "../../protocol/batch/callBatch.ts";

export interface CallHead extends BatchedCallHead {
  /** Asks a member that does not announce its leader to reject the call if it has none. */
  readonly requiresLeader?: boolean;
}

/** An open transport. It copies all messages, and never calls its listener from these methods. */
export interface Transport {
  /** Numbers a path, before the first call that uses it. */
  define(method: number, path: string): void;
  /** Sets a header of all later calls. */
  header(name: string, value: string): void;
  call(head: CallHead, message: Uint8Array): void;
  cancel(id: number): void;

  /** Opens a stream, to which `message`, `end` (half-close) and `credit` then apply. */
  open(head: OpenHead): void;
  message(id: number, message: Uint8Array): void;
  end(id: number): void;
  credit(id: number, bytes: number): void;

  /** Called at the end of a turn in which something was written. */
  flush(): void;
  /** Sets whether the transport keeps the process alive. */
  hold(isHeld: boolean): void;
  /** A number that changes with every byte sent or received, if the platform can tell. */
  progress(): number;
  /** Whether a long message that is arriving looks like silence, as in a browser. */
  readonly hidesProgress?: boolean | undefined;
  /** A proxy may then respond to single calls, which it cannot do within a WebSocket. */
  readonly isGrpc?: boolean;
  /** Makes a member that sends no heartbeats respond. */
  ping?(): void;
  /** The maximum number of concurrent calls, which is 0 while the member drains. */
  readonly callsMax: number;
  /** The number of cancellations so far. */
  readonly cancelCount: number;
}

/** A call or stream that the server has not processed. */
export interface ReturnedRequest {
  readonly id: number;
  /** The message of a call. */
  readonly message?: Uint8Array | undefined;
}

export interface TransportListener extends ResponseVisitor {
  /** Aborted when the connection ends. The transport must then close, or stop connecting. */
  readonly signal: AbortSignal;
  /** Which address of a name to try first; see `DialOptions`. */
  readonly firstAddress?: number;
  onOpen(transport: Transport): void;
  /** Decodes a batch of responses. Anything but a valid batch ends the connection. */
  onBatch(batch: unknown): void;
  /** The member has sent something, so it is not silent. `onBatch` implies this. */
  onActivity(): void;
  /**
   * The server accepts no further requests. This may be repeated with further `returned` ones.
   * @param returned oldest first. The transport has forgotten them.
   */
  onGoAway(returned?: readonly ReturnedRequest[]): void;
  /** The server has refused this call without processing it, and may accept further ones. */
  onRefused(id: number, message: Uint8Array): void;
  /** Only the first call has an effect. `failure` is undefined if the cause is unknown. */
  onClose(failure: ConnectFailure | undefined): void;
}

/** Starts to connect. Failures are reported through `onClose`, after the call has returned. */
export type Dial = (url: string, listener: TransportListener) => void;

/** Default limit for opening a connection, and for the handshake that follows. */
export const handshakeMsDefault = 5_000;

/** Runs `release` when the connection ends, or now if it has already ended. */
export function whenClosed({ signal }: TransportListener, release: () => void): void {
  if (signal.aborted) release();
  else signal.addEventListener("abort", release);
}

/** The close code "Message too big" of RFC 6455, section 7.4. */
const tooBigCode = 1009;

/** The end of a WebSocket that had opened. */
export const createLoss = (message: string, closeCode: number | undefined): ConnectFailure =>
  createFailure("open", closeCode === tooBigCode ? "MESSAGE_TOO_LARGE" : "CLOSED", message);

/** A batch of at least this size is sent before the turn ends. */
const batchBytesMax = 1 << 20;

interface BatchSocket extends Pick<Transport, "hold" | "progress" | "hidesProgress"> {
  /** Takes ownership of the bytes. */
  send(batch: Uint8Array): void;
  /** Whether the client opens a new connection when the member announces its shutdown. */
  readonly canReconnect?: boolean;
}

/** Sends everything that is written in one turn as one batch. */
export class BatchTransport extends BatchWriter implements Transport {
  readonly callsMax = Number.POSITIVE_INFINITY;
  cancelCount = 0;
  readonly hold: BatchSocket["hold"];
  readonly progress: BatchSocket["progress"];
  readonly hidesProgress: BatchSocket["hidesProgress"];
  readonly #send: BatchSocket["send"];

  constructor({ send, hold, progress, hidesProgress, canReconnect }: BatchSocket) {
    super();
    this.#send = send;
    this.hold = hold;
    this.progress = progress;
    this.hidesProgress = hidesProgress;
    if (canReconnect) this.header(goAwayHeader, "1");
  }

  override call(head: BatchedCallHead, message: Uint8Array): void {
    super.call(head, message);
    if (this.bytes >= batchBytesMax) this.flush();
  }

  override cancel(id: number): void {
    this.cancelCount++;
    super.cancel(id);
  }

  override message(id: number, message: Uint8Array): void {
    super.message(id, message);
    if (this.bytes >= batchBytesMax) this.flush();
  }

  flush(): void {
    if (!this.isEmpty) this.#send(this.finish());
  }
}

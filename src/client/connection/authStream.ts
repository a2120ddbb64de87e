// A stream that waits for a login. It is opened again if the login was refused before the first
// message arrived.
import { copyBytes } from "../../base/bytes.ts";
import { EtcdError, errTimeout, errTooManyRequests, StatusCode } from "../../base/errors.ts";
import type { ClientStream, StreamReader } from "./channel.ts";

export interface StreamLogin {
  open(reader: StreamReader): ClientStream;
  isLoggedIn(): boolean;
  /** Rejects with an EtcdError. */
  logIn(): Promise<void>;
  /** Whether the member has refused the login, and not the request. */
  isTokenRejected(error: EtcdError): boolean;
}

const opensMax = 5;
/** The limit of the bytes kept for resending. Exceeding it during a login ends the stream. */
const earlyBytesMax = 64 << 20;
/** The member refused the login after the first message. The reader must open a new stream. */
const errLoggedOut = new EtcdError(StatusCode.unavailable, "the auth token is no longer valid");

export class UserStream implements ClientStream {
  readonly #reader: StreamReader;
  readonly #login: StreamLogin;
  #stream: ClientStream | undefined;

  /** The messages to send again after a login, or undefined once that is no longer possible. */
  #messagesBeforeFirstResponse: Uint8Array[] | undefined = [];
  #bytesBeforeFirstResponse = 0;
  #openAttemptsLeft = opensMax;

  #isHalfClosed = false;
  #isPaused = false;
  #isOver = false;

  constructor(reader: StreamReader, login: StreamLogin) {
    this.#reader = reader;
    this.#login = login;
    if (login.isLoggedIn()) this.#open();
    else this.#openLater();
  }

  send(message: Uint8Array): void {
    this.#keep(message);
    this.#stream?.send(message);
  }

  halfClose(): void {
    this.#isHalfClosed = true;
    this.#stream?.halfClose();
  }

  cancel(): void {
    this.#isOver = true;
    this.#messagesBeforeFirstResponse = undefined;
    this.#stream?.cancel();
  }

  pause(): void {
    this.#isPaused = true;
    this.#stream?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#stream?.resume();
  }

  #keep(message: Uint8Array): void {
    if (this.#messagesBeforeFirstResponse === undefined) return;

    this.#bytesBeforeFirstResponse += message.length;
    if (this.#bytesBeforeFirstResponse <= earlyBytesMax) {
      this.#messagesBeforeFirstResponse.push(copyBytes(message));
    } else if (this.#stream !== undefined) {
      this.#messagesBeforeFirstResponse = undefined;
    } else {
      queueMicrotask(() => this.#end(errTooManyRequests));
    }
  }

  #openLater(): void {
    this.#login.logIn().then(
      () => {
        if (!this.#isOver) this.#open();
      },
      // A login that timed out can be retried, so it must not end watches and keep-alives for good.
      (error: EtcdError) =>
        this.#end(error.code === StatusCode.deadlineExceeded ? errTimeout : error),
    );
  }

  #open(): void {
    this.#openAttemptsLeft--;
    const stream = this.#login.open({
      onMessage: (message) => {
        this.#messagesBeforeFirstResponse = undefined;
        this.#reader.onMessage(message);
      },
      onEnd: (error) => this.#onEnd(error),
      onSilent: () => this.#reader.onSilent?.(),
    });
    this.#stream = stream;

    for (const message of this.#messagesBeforeFirstResponse ?? []) stream.send(message);
    if (this.#isHalfClosed) stream.halfClose();
    if (this.#isPaused) stream.pause();
  }

  #onEnd(error: EtcdError | undefined): void {
    this.#stream = undefined;
    if (error === undefined || !this.#login.isTokenRejected(error)) {
      this.#end(error);
    } else if (this.#messagesBeforeFirstResponse !== undefined && this.#openAttemptsLeft > 0) {
      this.#openLater();
    } else {
      this.#end(errLoggedOut);
    }
  }

  #end(error: EtcdError | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#messagesBeforeFirstResponse = undefined;
    this.#reader.onEnd(error);
  }
}

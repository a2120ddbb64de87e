// Calls to any member that answers. The connection is opened with the first call and again after a
// loss. Calls carry a token if there is a user.
import { EtcdError, StatusCode } from "../base/errors.ts";
import { isTransient, pause } from "../client/connection/retry.ts";
import type { TlsOptions } from "../client/connection/tlsOptions.ts";
import { type CallStream, Connection, type KeepAlive } from "./connection.ts";
import { type Endpoint, parseEndpoint } from "./endpoints.ts";
import { ExitCode, Failure } from "./failure.ts";
import { durationText } from "./goText.ts";

/** Delay before each further member is dialled, until one has reachable. */
const headStartMs = 100;
const redialMs = 100;
/** Pause before a read is repeated that no member could answer. */
const retryMs = 50;

export interface Credentials {
  readonly name: string;
  readonly password: string;
}

export interface ClusterSettings {
  readonly endpoints: readonly string[];
  /** Whether endpoints without a scheme use https. */
  readonly isSecure: boolean;
  readonly tls: TlsOptions;
  readonly keepAlive: KeepAlive;
  readonly credentials: Credentials | undefined;
  /** Sent with each call in place of one for the credentials; "" if there is none. */
  readonly token: string;
  /** Timeout of the call that requests a token. */
  readonly dialTimeoutMs: number;
  /** Default timeout of calls. */
  readonly commandTimeoutMs: number;
  /**
   * Whether a timeout error contains the endpoints and the last failure. etcdctl's errors do not.
   */
  readonly explains: boolean;
}

export interface CallOptions {
  /** Default: that of the command. Infinity: no timeout. */
  readonly timeoutMs?: number;
}

/** `performance` would add two milliseconds to each command. */
const nowMs = (): number => process.uptime() * 1_000;

const deadline = new EtcdError(StatusCode.deadlineExceeded, "context deadline exceeded");
const badToken = "etcdserver: invalid auth token";
const authIsOff = "etcdserver: authentication is not enabled";

/** Calls without side effects, which may be repeated. */
const readPath =
  /\/(Range|LeaseTimeToLive|LeaseLeases|MemberList|Status|HashKV|\w+(Get|List|Status))$/;

export class Cluster {
  readonly #settings: ClusterSettings;
  readonly #places: readonly Endpoint[];
  #connection: Connection | undefined;
  #token: string | undefined;
  #hasAsked = false;
  /** The open request for a token. Every call waits for it. */
  #login: Promise<void> | undefined;
  /** The last error of each endpoint. */
  readonly #whys = new Map<string, string>();

  /** @throws {Failure} if there are no endpoints. */
  constructor(settings: ClusterSettings) {
    this.#settings = settings;
    this.#token = settings.token || undefined;
    this.#hasAsked = settings.token !== "";
    const places = settings.endpoints.map((text) => parseEndpoint(text, settings.isSecure));
    this.#places = places.filter((place) => place !== undefined);
    if (settings.endpoints.length === 0) {
      throw new Failure("etcdclient: no available endpoints", ExitCode.badConnection);
    }
    for (const text of settings.endpoints) {
      if (this.#places.some(({ endpoint }) => endpoint === text)) continue;
      this.#whys.set(text, "not an address: host:port, or a URL of http, https, unix or unixs");
    }
  }

  get endpoints(): readonly string[] {
    return this.#settings.endpoints;
  }

  /** The same settings with this endpoint alone. */
  at(endpoint: string): Cluster {
    return new Cluster({ ...this.#settings, endpoints: [endpoint] });
  }

  /** @throws {EtcdError} */
  async call(path: string, message: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    const { timeoutMs = this.#settings.commandTimeoutMs } = options;
    const endMs = nowMs() + timeoutMs;
    for (;;) {
      const connection = await this.#connected(endMs, timeoutMs);
      const leftMs = Math.max(0, endMs - nowMs());
      try {
        return await connection.unary(path, message, {
          headers: this.#headers(),
          timeoutMs: leftMs === Number.POSITIVE_INFINITY ? undefined : leftMs,
        });
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (error.code === StatusCode.deadlineExceeded) throw this.#late(timeoutMs);
        if (error.message === badToken && this.#hasLogin()) {
          this.#token = undefined;
          this.#hasAsked = false;
        } else if (!isTransient(error) || !readPath.test(path)) throw error;
        this.#whys.set(connection.endpoint, error.message);
        await pause(retryMs, undefined);
      }
    }
  }

  /**
   * Opens a stream to one member. It ends if the connection is lost.
   * @throws {EtcdError} if no member is reached in time.
   */
  async stream(
    path: string,
    { requiresLeader = false, ...options }: { requiresLeader?: boolean } & CallOptions = {},
  ): Promise<CallStream> {
    const { timeoutMs = Number.POSITIVE_INFINITY } = options;
    const connection = await this.#connected(nowMs() + timeoutMs, timeoutMs);
    const leader = requiresLeader ? { hasleader: "true" } : {};
    return connection.stream(path, { ...this.#headers(), ...leader });
  }

  /**
   * Reads a page from the first endpoint.
   * @returns undefined if that fails.
   */
  async page(path: string): Promise<string | undefined> {
    const [place] = this.#places;
    if (place === undefined) return undefined;
    const { readPage } = await import("./page.ts");
    return await readPage(place, path, this.#settings.tls);
  }

  close(): void {
    this.#connection?.close();
  }

  /** Whether another token can be requested. */
  #hasLogin(): boolean {
    return this.#settings.token === "" && this.#settings.credentials !== undefined;
  }

  #headers(): Record<string, string> {
    return this.#token === undefined ? {} : { token: this.#token };
  }

  async #connected(endMs: number, timeoutMs: number): Promise<Connection> {
    if (this.#connection?.isOpen !== true) {
      this.#connection = await this.#dial(endMs, timeoutMs).catch((error: unknown) => {
        const isForToken = !this.#hasAsked && this.#settings.credentials !== undefined;
        if (!isForToken || !(error instanceof EtcdError)) throw error;
        throw new Failure(error.message, ExitCode.badConnection, { cause: error });
      });
    }
    if (!this.#hasAsked) {
      this.#login = this.#authenticate(this.#connection).finally(() => {
        this.#login = undefined;
      });
    }
    await this.#login;
    return this.#connection;
  }

  async #dial(endMs: number, timeoutMs: number): Promise<Connection> {
    for (;;) {
      const leftMs = endMs - nowMs();
      if (leftMs <= 0 || this.#places.length === 0) throw this.#late(timeoutMs);
      const abort = new AbortController();
      const timer = Number.isFinite(leftMs) && setTimeout(() => abort.abort(), leftMs);
      try {
        return await Promise.any(
          this.#places.map((place, i) => this.#dialOne(place, i * headStartMs, abort.signal)),
        );
      } catch {
        await pause(Math.min(redialMs, Math.max(0, endMs - nowMs())), undefined);
      } finally {
        if (timer !== false) clearTimeout(timer);
        abort.abort();
      }
    }
  }

  async #dialOne(place: Endpoint, delayMs: number, signal: AbortSignal): Promise<Connection> {
    if (delayMs > 0) await pause(delayMs, signal);
    const { tls, keepAlive } = this.#settings;
    try {
      return await Connection.open(place, { tls, keepAlive, signal });
    } catch (error) {
      // If the last attempt timed out, the errors of earlier attempts are more helpful.
      const isLate = signal.aborted && this.#whys.has(place.endpoint);
      if (!isLate && error instanceof Error) this.#whys.set(place.endpoint, error.message);
      throw error;
    }
  }

  async #authenticate(connection: Connection): Promise<void> {
    this.#hasAsked = true;
    const { credentials, dialTimeoutMs } = this.#settings;
    if (credentials === undefined) return;
    const { tokenFor } = await import("./token.ts");
    try {
      this.#token = await tokenFor(credentials, (path, message) =>
        connection.unary(path, message, { headers: {}, timeoutMs: dialTimeoutMs }),
      );
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      if (error.message === authIsOff) return;
      throw new Failure(error.message, ExitCode.badConnection, { cause: error });
    }
  }

  #late(timeoutMs: number): EtcdError {
    if (!this.#settings.explains) return deadline;
    const { endpoints } = this.#settings;
    const whys = endpoints.flatMap((endpoint) => {
      const why = this.#whys.get(endpoint);
      if (why === undefined) return [];
      return endpoints.length === 1 ? [why] : [`${endpoint}: ${why}`];
    });
    const where = `${endpoints.join(", ")} within ${durationText(timeoutMs)}`;
    const text = `no answer from ${where}${whys.length === 0 ? "" : `: ${whys.join("; ")}`}`;
    return new EtcdError(StatusCode.deadlineExceeded, text);
  }
}

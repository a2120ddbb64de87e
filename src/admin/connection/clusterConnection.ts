// Applies the command line's timeouts and error messages to the typed client's channel, which
// implements failover and login. Commands reach single members only through `at`.

import { unreachable } from "../../base/assert.ts";
import { EtcdError, errNoLeader, errTimeoutConnectionLost, StatusCode } from "../../base/errors.ts";
import { durationText } from "../../base/time/duration.ts";
import { CallError, deadlineExceeded, isTimeout } from "../../client/callError.ts";
import { UserChannel } from "../../client/connection/authChannel.ts";
import type { Channel, Credentials } from "../../client/connection/channel.ts";
import { describeEndpointExcess, endpointsMax } from "../../client/connection/channelLimits.ts";
import { dialGrpc } from "../../client/connection/grpcTransport.ts";
import { finalUntilMemberResponds } from "../../client/connection/proxyErrors.ts";
import { retryWithin, type WaitOptions, within } from "../../client/connection/retry.ts";
import { SocketChannel } from "../../client/connection/socketChannel.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import type { Dial, TransportListener } from "../../client/connection/transport.ts";
import { readServerStream } from "../../client/messages.ts";
import { clampTimeoutMs, timerMsMax } from "../../client/numbers.ts";
import { realTime } from "../../client/platform.ts";
import {
  ConnectFailure,
  createFailure,
  describeFailures,
  type EndpointFailure,
  listFailures,
  needsProxyLogin,
  toConnectFailure,
} from "../../net/connectFailure.ts";
import type { OnStep } from "../../net/dial.ts";
import { type Endpoint, parseEndpoint } from "../../net/endpoint.ts";
import type { ProxyRules } from "../../net/proxyRules.ts";
import { repeatablePaths } from "../../protocol/methods.ts";
import { ExitCode, Failure } from "../failure.ts";
import { Certificates } from "./certificates.ts";
import type { ClusterIdentity } from "./clusterIdentity.ts";
import type { Page, PageLimits } from "./page.ts";

/** Delay before each further endpoint is dialled, so that most commands need one connection. */
const staggerMs = 100;
const pageConnectMs = 2_000;

export interface ClusterSettings {
  readonly endpoints: readonly string[];
  /** Whether endpoints without a scheme use https. */
  readonly isSecure: boolean;
  readonly tls: TlsOptions;
  readonly proxy?: ProxyRules | undefined;
  /** Reads the certificates again. */
  readonly reloadTls?: (() => Promise<TlsOptions>) | undefined;
  /** Time without a response after which reads and streams move to another connection. */
  readonly idleTimeoutMs: number;
  /** A shorter time for reads, watches and leases, unless a command is about one member. */
  readonly failoverMs?: number;

  readonly credentials: Credentials | undefined;
  /** A token that replaces the credentials, or "" if there is none. */
  readonly token: string;

  /** Timeout of the first login. */
  readonly dialTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /** The size limits of `call`. There is no limit if one is 0 or missing. */
  readonly requestBytesMax?: number;
  readonly responseBytesMax?: number;

  /** Whether timeout errors name the endpoints and the last failure, unlike etcdctl's. */
  readonly hasDetailedErrors: boolean;
  /** Without detailed errors, receives the cause of a timeout if a proxy was ignored. */
  readonly warn?: (message: string) => void;
  /** After a timeout, receives the last connection error of each endpoint. */
  readonly failures?: Map<string, ConnectFailure>;
}

/** The timeouts that the user has set. Long-running commands apply these, but not the defaults. */
export interface ExplicitTimeouts {
  readonly commandMs?: number | undefined;
  readonly dialMs?: number | undefined;
}

interface Derivation {
  /** The connection to the endpoints that the user has named. */
  readonly named: ClusterConnection;
  /** Whether each new connection must first be confirmed to lead to their cluster. */
  readonly needsConfirmation: boolean;
}

export class ClusterConnection {
  readonly #settings: ClusterSettings;
  readonly #explicit: ExplicitTimeouts;
  /** Invalid addresses map to undefined. */
  readonly #parsed: ReadonlyMap<string, Endpoint | undefined>;

  readonly #firstConnection = Promise.withResolvers<void>();
  #sockets: SocketChannel | undefined;
  /** For each endpoint that is being dialled, the error to report if the attempt times out. */
  readonly #steps = new Map<string, ConnectFailure>();
  #channel: Channel | undefined;
  /** The channel's own timers do not keep the process running while it reconnects. */
  #keepRunning: NodeJS.Timeout | undefined;

  readonly #named: ClusterConnection;
  readonly #needsConfirmation: boolean;
  readonly #certificates: Certificates;
  #identity: ClusterIdentity | undefined;
  /** The connection of a confirmation that is in progress. */
  #probe: ClusterConnection | undefined;
  /** The error for requests while the URL leads to another cluster. */
  #rejection: EtcdError | undefined;
  /** The error while the outgoing proxy prevents the first connection by rejecting the login. */
  #proxyRejection: EtcdError | undefined;

  /** @throws {Failure} if there are no endpoints, or too many. */
  constructor(settings: ClusterSettings, explicit: ExplicitTimeouts = {}, from?: Derivation) {
    const { endpoints, isSecure } = settings;
    if (endpoints.length === 0) {
      throw new Failure("etcdclient: no available endpoints", ExitCode.badConnection);
    }
    if (endpoints.length > endpointsMax) {
      throw new Failure(describeEndpointExcess(endpoints.length), ExitCode.badConnection);
    }

    this.#settings = settings;
    this.#named = from?.named ?? this;
    this.#needsConfirmation = from?.needsConfirmation ?? false;
    this.#certificates = from
      ? from.named.#certificates
      : new Certificates(settings.tls, settings.reloadTls);
    this.#explicit = explicit;
    this.#parsed = new Map(endpoints.map((text) => [text, parseEndpoint(text, isSecure)]));
  }

  get endpoints(): readonly string[] {
    return this.#settings.endpoints;
  }

  /** The command timeout, if the user has set it. */
  get explicitTimeoutMs(): number | undefined {
    return this.#explicit.commandMs;
  }

  get usesTls(): boolean {
    return this.#parsed.values().some((endpoint) => endpoint?.isSecure);
  }

  /** Starts to connect on first use. */
  get channel(): Channel {
    this.#channel ??= this.#openChannel();
    return this.#channel;
  }

  /**
   * Connects to a single member, with the current certificates. Unless the user has named the URL,
   * requests fail if it would leave TLS or leads to another cluster, before credentials are sent.
   * The connection does not look for another member behind the URL.
   */
  at(url: string): ClusterConnection {
    return this.#derive(url, {}, !this.#isNamed(url));
  }

  /** Like `at`, but without a password or token, and to whichever cluster the URL leads. */
  anonymousAt(url: string): ClusterConnection {
    return this.#derive(url, { credentials: undefined, token: "" }, false);
  }

  /**
   * Selects from one member's URLs. If none is usable, all remain, so that `at` reports the reason.
   */
  usableUrls(advertised: readonly string[]): readonly string[] {
    const usable = advertised.filter((url) => !this.#leavesTls(url));
    return usable.length > 0 ? usable : advertised;
  }

  #derive(
    url: string,
    changes: Partial<ClusterSettings>,
    needsConfirmation: boolean,
  ): ClusterConnection {
    const named = this.#named;
    const settings = { ...named.#settings, ...changes, endpoints: [url] };
    return new ClusterConnection(settings, this.#explicit, { named, needsConfirmation });
  }

  #isNamed(url: string): boolean {
    const wanted = endpointKey(parseEndpoint(url, this.#settings.isSecure));
    return this.#named.#parsed.values().some((one) => endpointKey(one) === wanted);
  }

  #leavesTls(url: string): boolean {
    const isPlain = parseEndpoint(url, this.#settings.isSecure)?.isSecure === false;
    return isPlain && this.#named.usesTls && !this.#isNamed(url);
  }

  #tlsError(): EtcdError | undefined {
    const [url = ""] = this.endpoints;
    if (this.#named === this || !this.#leavesTls(url)) return undefined;
    const message = `the advertised URL must use TLS, as the endpoints do, but is ${url}`;
    return new EtcdError(StatusCode.failedPrecondition, message);
  }

  /** Runs before every connection, because another cluster may take over a port at any time. */
  async #confirm(url: string, signal: AbortSignal): Promise<void> {
    const { ClusterIdentity, OtherClusterError } = await import("./clusterIdentity.ts");
    if (signal.aborted) return;

    const named = this.#named;
    named.#identity ??= new ClusterIdentity(named);
    const probe = this.anonymousAt(url);
    this.#probe = probe;
    signal.addEventListener("abort", () => probe.close());

    try {
      await named.#identity.confirm(probe, () => this.#derive(url, {}, false));
      this.#rejection = undefined;
    } catch (error) {
      this.#rejection = error instanceof OtherClusterError ? error : undefined;
      if (!this.#rejection) throw probe.#findFailure(url, { isLate: false }) ?? error;

      this.#firstConnection.resolve();
      throw createFailure("identity", "OTHER_CLUSTER", this.#rejection.message);
    } finally {
      this.#probe = undefined;
      probe.close();
    }
  }

  /**
   * Waits for the first connection and the login.
   * @throws {EtcdError | Failure}
   */
  async connect(
    timeoutMs = this.#explicit.commandMs ?? this.#explicit.dialMs ?? timerMsMax,
  ): Promise<Channel> {
    const { channel } = this;
    const endMs = realTime.nowMs() + timeoutMs;
    try {
      await within(this.#firstConnection.promise, { timeoutMs }).catch(() => {
        throw this.timeoutError(timeoutMs);
      });
      if (this.#rejection) throw this.#rejection;
      if (this.#proxyRejection) throw this.#proxyRejection;

      const loginMs = Math.min(
        this.#settings.dialTimeoutMs || timerMsMax,
        endMs - realTime.nowMs(),
      );
      if (channel instanceof UserChannel) {
        await within(channel.logIn(), { timeoutMs: loginMs }).catch((error) => {
          throw isTimeout(error) ? this.timeoutError(Math.max(1, Math.round(loginMs))) : error;
        });
      }
      return channel;
    } catch (error) {
      const isLoginError = channel instanceof UserChannel && error !== this.#rejection;
      if (!(isLoginError && error instanceof EtcdError)) throw error;
      throw new Failure(error.message, ExitCode.badConnection, { cause: error });
    }
  }

  /**
   * Retries reads, and writes that had no effect, until the command timeout.
   * @param options.isLong the default timeout does not limit the wait for the response.
   * @throws {EtcdError | Failure}
   */
  async call(path: string, message: Uint8Array, { isLong = false } = {}): Promise<Uint8Array> {
    checkSize("trying to send", message, this.#settings.requestBytesMax);

    const timeoutMs = this.#settings.commandTimeoutMs;
    const endMs = realTime.nowMs() + timeoutMs;
    const timeLeft = (): WaitOptions => ({ timeoutMs: endMs - realTime.nowMs() });
    const channel = await this.connect(timeoutMs);

    const isUnlimited = isLong && this.#explicit.commandMs === undefined;
    let lastError: EtcdError | undefined;
    const response = await retryWithin(
      timeLeft(),
      () => channel.unary(path, message, isUnlimited ? { timeoutMs: timerMsMax } : timeLeft()),
      (error) => {
        // An attempt has all the time that is left.
        if (isTimeout(error)) return false;
        lastError = error;
        return repeatablePaths.has(path) || this.#mayRetryWrite(error);
      },
    ).catch((error) => {
      throw isTimeout(error) ? this.timeoutError(timeoutMs, lastError) : asInEtcdctl(error);
    });

    checkSize("grpc: received", response, this.#settings.responseBytesMax);
    return response;
  }

  /**
   * A write is retried only if it had no effect. "No leader" is reported at once unless there is
   * another endpoint.
   */
  #mayRetryWrite(error: EtcdError): boolean {
    if (error instanceof CallError) return !error.maybeApplied;
    return error.message === errNoLeader.message && this.endpoints.length > 1;
  }

  /**
   * Reads a finite stream. The default command timeout limits only the wait for a connection, since
   * a large transfer may take longer; an explicit one limits the transfer as well.
   */
  async *download(path: string, request: Uint8Array): AsyncGenerator<Uint8Array, void> {
    const { commandMs = 0, dialMs } = this.#explicit;
    const signal = AbortSignal.timeout(clampTimeoutMs(commandMs || timerMsMax));
    const channel = await this.connect(
      commandMs || dialMs || this.#settings.commandTimeoutMs || timerMsMax,
    );

    try {
      yield* readServerStream(channel, { path, request, options: { signal } });
    } catch (error) {
      throw signal.aborted ? this.timeoutError(commandMs) : asInEtcdctl(error);
    }
  }

  /** Fetches an HTTP page from the first endpoint; undefined if that fails. */
  async page(path: string): Promise<Page | undefined> {
    const timeoutMs = Math.max(this.#settings.commandTimeoutMs, pageConnectMs);
    const page = await this.pageOrFailure(path, { timeoutMs, connectMs: pageConnectMs });
    return page instanceof Failure ? undefined : page;
  }

  async pageOrFailure(path: string, limits: PageLimits): Promise<Page | Failure> {
    const [endpoint] = this.#parsed.values();
    if (endpoint === undefined) return new Failure(this.connectionErrors);
    const tlsError = this.#tlsError();
    if (tlsError) return new Failure(tlsError.message);

    const { readPage } = await import("./page.ts");
    const tls = await this.#certificates.current();
    return await readPage(endpoint, path, { ...limits, tls, proxy: this.#settings.proxy });
  }

  close(): void {
    // Release callers that still wait for a connection.
    this.#firstConnection.resolve();
    clearInterval(this.#keepRunning);
    this.#channel?.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #openChannel(): Channel {
    const { credentials, token, idleTimeoutMs, commandTimeoutMs, dialTimeoutMs } = this.#settings;
    const tlsError = this.#tlsError();
    if (tlsError) throw tlsError;
    const valid = this.endpoints.filter((text) => this.#parsed.get(text) !== undefined);
    if (valid.length === 0) throw this.timeoutError(commandTimeoutMs);

    const timeoutMs = Math.max(dialTimeoutMs, commandTimeoutMs) || timerMsMax;
    const filter = finalUntilMemberResponds();
    const open = async (text: string, listener: TransportListener): Promise<void> => {
      const { origin, socketPath, tunnel } =
        this.#parsed.get(text) ?? unreachable("not an endpoint");
      if (this.#needsConfirmation) await this.#confirm(text, listener.signal);
      const tls = await this.#certificates.current();
      const onStep: OnStep = (timeout) => {
        // A server that is slow to send its settings is only reported as not responding.
        if (timeout.step === "upgrade") this.#steps.delete(text);
        else this.#steps.set(text, timeout);
      };
      const route = { socketPath, tunnel, proxy: this.#settings.proxy };
      if (!listener.signal.aborted) {
        dialGrpc(origin, listener, { ...route, tls, timeoutMs, filter, onStep });
      }
    };
    const dial: Dial = (text, listener) => {
      open(text, listener).catch((error) => listener.onClose(toConnectFailure("identity", error)));
    };

    const { commandMs = 0 } = this.#explicit;
    const isPinned = this.#named !== this;
    const silenceMs = isPinned ? idleTimeoutMs : (this.#settings.failoverMs ?? idleTimeoutMs);
    const options = {
      retryForMs: commandTimeoutMs,
      limits: { idleTimeoutMs: silenceMs, ...(commandMs >= 1 && { timeoutMsDefault: commandMs }) },
      ...(token !== "" && { headers: { token } }),
    };
    const abandonMsMin = silenceMs < idleTimeoutMs ? idleTimeoutMs : 0;
    const routing = { staggerMs, isPinned, abandonMsMin, hasFinalTimeouts: commandMs >= 1 };
    this.#sockets = new SocketChannel(valid, dial, options, routing);
    this.#sockets.onConnection(() => this.#firstConnection.resolve());
    this.#watchProxyLogin(this.#sockets, valid);
    this.#keepRunning = setInterval(() => {}, timerMsMax);

    return credentials && token === ""
      ? new UserChannel(this.#sockets, credentials)
      : this.#sockets;
  }

  /** Ends the wait for the first connection once the login was rejected for every endpoint. */
  #watchProxyLogin(sockets: SocketChannel, endpoints: readonly string[]): void {
    sockets.onError = () => {
      if (!endpoints.every((text) => needsProxyLogin(sockets.errors.get(text)))) return;
      this.#proxyRejection = new EtcdError(StatusCode.unavailable, this.connectionErrors);
      this.#firstConnection.resolve();
    };
    sockets.onConnection(() => {
      sockets.onError = undefined;
      this.#proxyRejection = undefined;
    });
  }

  /** The last connection error of each endpoint; "" if there was none. */
  get connectionErrors(): string {
    return this.#describe(this.#listFailures({ isLate: false }));
  }

  #listFailures(options: { readonly isLate: boolean }): readonly EndpointFailure[] {
    return listFailures(this.#parsed.keys(), (text) => this.#findFailure(text, options));
  }

  #describe(failures: readonly EndpointFailure[]): string {
    return this.#parsed.size === 1 ? (failures[0]?.[1].message ?? "") : describeFailures(failures);
  }

  #findFailure(text: string, options: { readonly isLate: boolean }): ConnectFailure | undefined {
    if (this.#parsed.get(text) === undefined) {
      const problem = "an endpoint must be host:port or an http, https, unix or unixs URL";
      return createFailure("lookup", "INVALID_ENDPOINT", problem);
    }

    const ofProbe = this.#probe ? this.#probe.#findFailure(text, options) : undefined;
    const failure = ofProbe ?? this.#sockets?.errors.get(text);
    if (failure !== undefined) return failure;
    return options.isLate ? this.#steps.get(text) : undefined;
  }

  timeoutError(timeoutMs: number, lastError?: EtcdError): EtcdError {
    for (const [endpoint, failure] of this.#sockets?.errors ?? []) {
      this.#settings.failures?.set(endpoint, failure);
    }

    const failures = this.#listFailures({ isLate: true });
    const detail = lastError?.message ?? this.#describe(failures);
    if (!this.#settings.hasDetailedErrors) {
      const isOutage = lastError === undefined || lastError.cause instanceof ConnectFailure;
      const hasIgnoredProxy = failures.some(([, { proxyNote }]) => proxyNote !== "");
      if (isOutage && hasIgnoredProxy) this.#settings.warn?.(detail);
      return deadlineExceeded();
    }

    const summary = `no response from ${this.endpoints.join(", ")} within ${durationText(timeoutMs)}`;
    return new EtcdError(StatusCode.deadlineExceeded, detail ? `${summary}: ${detail}` : summary);
  }
}

/** The tunnels of several members may differ only in their paths. */
const endpointKey = (endpoint: Endpoint | undefined): string =>
  [
    endpoint?.origin,
    endpoint?.socketPath,
    endpoint?.tunnel?.isFallback === false ? endpoint.tunnel.url : "",
  ].join();

/** Scripts match etcdctl's message for a lost connection. */
function asInEtcdctl(error: unknown): unknown {
  const isLost = error instanceof CallError && error.message === errTimeoutConnectionLost.message;
  return isLost ? new EtcdError(error.code, "error reading from server: EOF") : error;
}

function checkSize(action: string, { length }: Uint8Array, bytesMax = 0): void {
  if (bytesMax <= 0 || length <= bytesMax) return;
  const message = `${action} message larger than max (${length} vs. ${bytesMax})`;
  throw new EtcdError(StatusCode.resourceExhausted, message);
}

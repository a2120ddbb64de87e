// Opens every outgoing connection. The addresses of a name are tried as RFC 8305 describes: earlier
// attempts continue while later ones start, and the first to connect is used. Node's own algorithm
// abandons each attempt but the last after 250 ms, so it cannot reach a distant host.
import type { LookupAddress } from "node:dns";
import { connect, isIP, type NetConnectOpts, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { errorMessage } from "../base/builtins.ts";
import {
  ConnectFailure,
  type ConnectStep,
  createFailure,
  toConnectFailure,
  toProxyCode,
} from "./connectFailure.ts";
import { signedByTrustedCa } from "./directIssuer.ts";
import { lookupTimeoutText, timeoutText, tlsTimeoutText } from "./errorText.ts";
import { resolveName, untilAborted } from "./nameResolver.ts";
import { throwIfPaused } from "./proxyBackoff.ts";
import {
  defaultProxy,
  hostOf,
  ignoredProxyNote,
  type ProxyRules,
  portOf,
  proxyErrorText,
  proxyFor,
  usesTls,
} from "./proxyRules.ts";
import { type OutgoingTls, secureStream } from "./secureStream.ts";
import type { TunnelStream } from "./tunnelStream.ts";
import { TunnelError, type TunnelRoute } from "./tunnelUrl.ts";

/** Time before the next address is tried. RFC 8305 recommends this value. */
const attemptDelayMs = 250;

const tlsTimeoutMessage = `the connection opened, but ${tlsTimeoutText}`;

export const createTimeout = (
  step: ConnectStep,
  message = timeoutText("the connection attempt"),
): ConnectFailure => createFailure(step, "TIMEOUT", message);

export type OnStep = (timeout: ConnectFailure, hasReachedServer?: boolean) => void;

export interface DialOptions {
  /** A Unix socket to use instead of the URL's host and port. */
  readonly socketPath?: string | undefined;
  /** The TLS options for https and wss URLs. */
  readonly tls?: OutgoingTls | undefined;
  /** Default: the resolver that all connections of the thread share. */
  readonly resolve?: typeof resolveName;
  /** The index of the name's address that is tried first, modulo their number. Default: 0. */
  readonly firstAddress?: number | undefined;
  /** Whether the wait for the name lets the process exit. Default: false. */
  readonly isLookupUnref?: boolean;
  /** While no address responds, the name is resolved again at this interval. Default: never. */
  readonly refreshMs?: number;
  /** Cancels the attempt. It has no effect on an established connection. */
  readonly signal?: AbortSignal | undefined;
  /** Limits each step: the lookup, TCP, the proxy's response and TLS. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /**
   * Called when a step begins, with the failure to report if the caller's own timeout ends it.
   * `hasReachedServer` is true once a TCP connection or a tunnel to the server is open.
   */
  readonly onStep?: OnStep | undefined;
  /** Default: the rules of `setDefaultProxy`. */
  readonly proxy?: ProxyRules | undefined;
  /** Reach the URL through this WebSocket. `tls` then applies inside it. */
  readonly tunnel?: TunnelRoute | undefined;
}

/**
 * @param url with the scheme http, https, ws or wss.
 * @throws a ConnectFailure, or the reason of the signal. If several addresses fail, it has the code
 *   of the first error, and its cause is an AggregateError.
 */
export async function dial(url: URL, options: DialOptions = {}): Promise<Socket> {
  const { tunnel } = options;
  if (tunnel?.isFallback === false) return await dialTunnel(url, tunnel, options);
  throwIfPaused(url.href);

  const note = options.socketPath ? "" : ignoredProxyNote(url, options.proxy ?? defaultProxy());
  if (note === "") return await dialServer(url, options);

  const onStep: OnStep = (timeout, hasReachedServer) =>
    options.onStep?.(addNote(timeout, note), hasReachedServer);
  return await dialServer(url, { ...options, onStep }).catch((error: Error) => {
    if (error === options.signal?.reason) throw error;
    throw addNote(toConnectFailure("tcp", error), note);
  });
}

/**
 * Like `dial`, but without the server's TLS, for a caller that forwards the bytes of a client.
 * It always uses `options.tunnel`, since only TLS could tell whether a fallback is needed.
 */
export async function dialBytes(url: URL, options: DialOptions): Promise<Socket | TunnelStream> {
  if (options.tunnel !== undefined) return await openTunnel(options.tunnel, options);

  return await openStream(url, options).catch((error: Error) => {
    if (error === options.signal?.reason || options.socketPath) throw error;
    const note = ignoredProxyNote(url, options.proxy ?? defaultProxy());
    throw addNote(toConnectFailure("tcp", error), note);
  });
}

/** A tunnel's own connection may have added the note already. */
function addNote(failure: ConnectFailure, note: string): ConnectFailure {
  if (failure.proxyNote !== "") return failure;
  return Object.assign(failure, { message: failure.message + note, proxyNote: note });
}

async function dialServer(url: URL, options: DialOptions): Promise<Socket> {
  const { tunnel } = options;
  const socket = await openStream(url, options);
  if (!usesTls(url)) return socket;

  return await startTls(socket, url, options).catch(async (directError: unknown) => {
    if (!(directError instanceof ConnectFailure)) throw directError;

    // A proxy without HTTP/2 ends the handshake before it presents its certificate.
    const lacksHttp2 = directError.code === "ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL";
    const mayBeProxy = lacksHttp2 || hasUnknownIssuer(directError);
    if (tunnel === undefined || !mayBeProxy) throw directError;

    return await dialTunnel(url, tunnel, options).catch((error: Error) => {
      if (!(error instanceof TunnelError)) throw error;
      // A server with HTTP/2 at a URL without a path is more likely a member with another CA.
      const mayBeMember = !lacksHttp2 && tunnel.url.pathname === "/";
      if (!mayBeMember || error.code !== "PROXY_UNTRUSTED") {
        directError.message += `; ${error.message}`;
        directError.proxyNote = error.proxyNote;
      }
      throw directError;
    });
  });
}

const hasUnknownIssuer = ({ code, message }: ConnectFailure): boolean =>
  /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED/.test(code) &&
  !message.includes(signedByTrustedCa);

async function dialTunnel(url: URL, route: TunnelRoute, options: DialOptions): Promise<Socket> {
  const stream = await openTunnel(route, options);
  const secure = await startTls(stream, url, options);
  stream.carry(secure);

  // Only the outer socket can keep the process running.
  secure.ref = () => {
    stream.outer.ref();
    return secure;
  };
  secure.unref = () => {
    stream.outer.unref();
    return secure;
  };
  return secure;
}

/** @throws {TunnelError} */
async function openTunnel(route: TunnelRoute, options: DialOptions): Promise<TunnelStream> {
  const { outerTls, requestTunnel } = await import("./tunnelRequest.ts");
  const { url } = route;
  const onStep: OnStep = (timeout) => options.onStep?.(new TunnelError(url.href, timeout));
  const own = { ...options, tunnel: undefined, tls: usesTls(url) ? outerTls() : {}, onStep };

  try {
    return await requestTunnel(route, async (upgrade) => {
      const outer = await dial(url, own);
      const timeout = createTimeout("upgrade", timeoutText("the WebSocket handshake"));
      return await limitStep(upgrade(outer), timeout, own).catch((error) => {
        outer.destroy();
        throw error;
      });
    });
  } catch (cause) {
    if (cause === options.signal?.reason) throw cause;
    const failure = toConnectFailure("upgrade", cause);
    if (!hasUnknownIssuer(failure)) throw new TunnelError(url.href, failure);

    const untrusted = createFailure("proxy", "PROXY_UNTRUSTED", failure.message, failure);
    throw new TunnelError(url.href, untrusted);
  }
}

/** Opens a byte stream to the URL's host and port, directly or through the outgoing proxy. */
async function openStream(url: URL, options: DialOptions = {}): Promise<Socket> {
  options.signal?.throwIfAborted();
  if (options.socketPath) return await connectDirectly(url, options);

  const rules = options.proxy ?? defaultProxy();
  const proxy = rules && proxyFor(url, rules);
  return await (proxy ? connectThrough(proxy, url, options) : connectDirectly(url, options));
}

async function connectDirectly(url: URL, options: DialOptions): Promise<Socket> {
  const { socketPath, resolve = resolveName } = options;
  const host = hostOf(url);
  const buildTarget = (host: string): NetConnectOpts =>
    socketPath ? { path: socketPath } : { host, port: portOf(url) };
  if (isIP(host) || socketPath) {
    return await connectToFirst([host], buildTarget, undefined, options);
  }

  // A wait that outlasted the attempt would keep the process alive.
  const attempt = new AbortController();
  const lookUp = (): Promise<readonly string[]> =>
    resolve(host, { signal: attempt.signal, isUnref: options.isLookupUnref }).then(interleave);
  try {
    const timeout = createTimeout("lookup", lookupTimeoutText(host));
    const addresses = await limitStep(lookUp(), timeout, options);
    const first = (options.firstAddress ?? 0) % addresses.length;
    const ordered = [...addresses.slice(first), ...addresses.slice(0, first)];
    return await connectToFirst(ordered, buildTarget, lookUp, options);
  } finally {
    attempt.abort();
  }
}

/** The proxy resolves the name. */
async function connectThrough(proxy: URL, url: URL, options: DialOptions): Promise<Socket> {
  const prefix = `${proxyErrorText}${proxy.origin}: `;
  const nameProxy = (error: unknown): ConnectFailure =>
    new ConnectFailure("proxy", toProxyCode(error), prefix + errorMessage(error), error);
  const onStep: OnStep = (timeout) => options.onStep?.(nameProxy(timeout));
  const own = { ...options, onStep };
  let socket: Socket | undefined;
  try {
    const { nameRoute, requestConnect } = await import("./proxyConnect.ts");
    throwIfPaused(nameRoute(proxy, url));

    socket = await connectDirectly(proxy, own);
    if (usesTls(proxy)) {
      const { outerTls } = await import("./tunnelRequest.ts");
      socket = await startTls(socket, proxy, { ...own, tls: outerTls() });
    }
    const timeout = createTimeout("upgrade", timeoutText("the CONNECT request"));
    return await limitStep(requestConnect(socket, proxy, url), timeout, own);
  } catch (error) {
    socket?.destroy();
    throw error === options.signal?.reason ? error : nameProxy(error);
  }
}

/** Performs the TLS handshake with the URL's host on an open stream, and destroys it on failure. */
async function startTls(socket: Duplex, url: URL, options: DialOptions): Promise<Socket> {
  try {
    const handshake = secureStream(socket, hostOf(url), options.tls);
    return await limitStep(handshake, createTimeout("tls", tlsTimeoutMessage), options);
  } catch (error) {
    socket.destroy();
    throw error === options.signal?.reason ? error : toConnectFailure("tls", error);
  }
}

/** Alternates between the address families, starting with the one that the resolver prefers. */
function interleave(found: readonly LookupAddress[]): readonly string[] {
  const preferred = found.filter(({ family }) => family === found[0]?.family);
  const others = found.filter(({ family }) => family !== found[0]?.family);
  const ordered = found.flatMap((_, i) => [preferred[i], others[i]]);
  return [...new Set(ordered.flatMap((entry) => entry?.address ?? []))];
}

/** @param lookUpAgain is called every `refreshMs` until a connection is established. */
async function connectToFirst(
  addresses: readonly string[],
  buildTarget: (address: string) => NetConnectOpts,
  lookUpAgain: (() => Promise<readonly string[]>) | undefined,
  options: DialOptions,
): Promise<Socket> {
  const queued = [...addresses];
  const attempts = new Map<string, Socket>();
  const errors = new Map<string, NodeJS.ErrnoException>();
  let refreshTimer: NodeJS.Timeout | undefined;
  let isOver = false;

  const connected = new Promise<Socket>((resolve, reject) => {
    const startNext = (): void => {
      const address = queued.shift();
      if (address === undefined) return;

      // The socket's own timer works even if the application has installed fake timers.
      const socket = connect({ ...buildTarget(address), noDelay: true, timeout: attemptDelayMs });
      attempts.set(address, socket);
      socket.once("timeout", startNext);
      socket.on("connect", () => {
        socket.off("timeout", startNext);
        socket.setTimeout(0);
        resolve(socket);
      });
      socket.on("error", (error) => {
        if (isOver) return;
        attempts.delete(address);
        errors.set(address, error);
        if (attempts.size + queued.length > 0) startNext();
        else reject(errors.size === 1 ? error : combine([...errors.values()]));
      });
    };

    const refreshLater = (): void => {
      if (lookUpAgain === undefined || options.refreshMs === undefined) return;
      refreshTimer = setTimeout(async () => {
        const found = await lookUpAgain().catch(() => []);
        if (isOver) return;

        // This includes an address that has refused, since its server may have started meanwhile.
        const untried = found.filter((one) => !attempts.has(one) && !queued.includes(one));
        queued.unshift(...untried);
        if (untried.length > 0) startNext();
        refreshLater();
      }, options.refreshMs);
    };

    startNext();
    refreshLater();
  });

  let winner: Socket | undefined;
  try {
    winner = await limitStep(connected, createTimeout("tcp"), options);
    return winner;
  } finally {
    isOver = true;
    clearTimeout(refreshTimer);
    for (const socket of attempts.values()) {
      if (socket !== winner) socket.destroy();
    }
  }
}

function combine(errors: readonly NodeJS.ErrnoException[]): Error {
  const message = errors.map((error) => error.message).join("; ");
  return Object.assign(new AggregateError(errors, message), { code: errors[0]?.code });
}

/** Rejects if the signal is aborted or the timeout expires before the step completes. */
function limitStep<T>(step: Promise<T>, timeout: ConnectFailure, options: DialOptions): Promise<T> {
  const { signal, timeoutMs, onStep } = options;
  onStep?.(timeout, timeout.step === "tls");

  let timer: NodeJS.Timeout | undefined;
  const limited = new Promise<T>((resolve, reject) => {
    step.then(resolve, (error) => reject(toConnectFailure(timeout.step, error)));
    if (timeoutMs) timer = setTimeout(() => reject(timeout), timeoutMs);
  });
  return untilAborted(limited, signal).finally(() => clearTimeout(timer));
}

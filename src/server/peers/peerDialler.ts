// Opens the connection to one peer and keeps retrying, with backoff and jitter. Both sides check
// the other's identity.

import type { IncomingMessage } from "node:http";
import { WebSocket } from "ws";
import type { MemberId } from "../../base/brand.ts";
import { errorCode, isAggregateError } from "../../base/builtins.ts";
import type { Log, Random } from "../../base/ports.ts";
import { viaDial } from "../../net/httpRequest.ts";
import { obeyRetryAfter } from "../../net/proxyBackoff.ts";
import { usesTls } from "../../net/proxyRules.ts";
import { NotAdmittedError } from "../../net/secureStream.ts";
import { innerUrl, tunnelTo } from "../../net/tunnelUrl.ts";
import { parseUnixUrl } from "../../net/unixSocket.ts";
import { userAgentHeader } from "../../net/userAgent.ts";
import { outgoingHint } from "../rejections/setupHints.ts";
import type { PeerTls } from "../tls/peerTls.ts";
import { fetchMembers } from "./fetchMembers.ts";
import {
  checkResponse,
  type DecidePeerStatus,
  describeErrorResponse,
  handshakeHeaders,
  isRoutine,
  type PeerConnectionKind,
  type PeerIdentity,
  peerPath,
  rejectionHeader,
  reportRejection,
} from "./handshake.ts";
import { startingReason } from "./startingPeers.ts";

export interface DialTarget {
  readonly self: PeerIdentity;
  readonly peer: MemberId;
  /** One or more peer URLs, which are tried in turn. */
  readonly addresses: readonly string[];
  readonly random: Random;
  readonly log: Log;
  readonly tls?: PeerTls | undefined;
  /** See `SocketLinkOptions`. */
  readonly isEnrolled?: boolean | undefined;
  readonly isStarting?: ((peer: MemberId) => boolean) | undefined;
  readonly peerStatus: DecidePeerStatus;
}

export interface DialOptions {
  readonly connectionKind: PeerConnectionKind;
  /** If false, dialling stops until it is requested again. */
  readonly isWanted: () => boolean;
  /** Takes ownership of an open connection. */
  readonly onOpen: (socket: WebSocket, response: IncomingMessage) => void;
  /** Called when every address of the peer has refused the connection (ECONNREFUSED). */
  readonly onRejected: () => void;
}

export interface DialLimits {
  readonly frameBytesMax: number;
  readonly handshakeMsMax: number;
  readonly redialMsMin: number;
  readonly redialMsMax: number;
}

/**
 * A dial resolves the name again at this interval, because a replaced container gets a new address
 * and its old one does not respond.
 */
const nameRefreshMs = 500;

export class PeerDialler {
  readonly #target: DialTarget;
  readonly #limits: DialLimits;
  readonly #options: DialOptions;

  /** The attempt in progress. */
  #attempt: AbortController | undefined;
  /** Consecutive attempts that ended with ECONNREFUSED. */
  #refusedAttempts = 0;
  #redialTimer: NodeJS.Timeout | undefined;
  #failures = 0;
  /** Index of the address to try next, or of the last one that worked. */
  #addressIndex = 0;
  /** Last failure of each address since a connection last opened. */
  readonly #reasons = new Map<string, string>();
  #closed = false;

  constructor(target: DialTarget, limits: DialLimits, options: DialOptions) {
    this.#target = target;
    this.#limits = limits;
    this.#options = options;
  }

  /** Does nothing if there is a connection or an attempt. */
  dial(): void {
    if (this.#closed || this.#attempt !== undefined || !this.#options.isWanted()) return;
    clearTimeout(this.#redialTimer);

    const { self, peer, addresses, tls, peerStatus } = this.#target;
    const address = addresses[this.#addressIndex % addresses.length] ?? "";
    const unix = parseUnixUrl(address);
    const baseUrl = (unix?.origin ?? innerUrl(address)).replace(/^http/, "ws");
    const url = new URL(`${baseUrl}${peerPath}`);
    // Share the time among the addresses: one that never responds must not delay the next.
    const timeoutMs = Math.ceil(this.#limits.handshakeMsMax / addresses.length);

    this.#attempt = new AbortController();
    const { signal } = this.#attempt;
    const socket = new WebSocket(url, {
      headers: {
        ...userAgentHeader,
        ...handshakeHeaders(self, peer, this.#options.connectionKind),
      },
      handshakeTimeout: timeoutMs,
      maxPayload: this.#limits.frameBytesMax,
      perMessageDeflate: false,
      generateMask: zeroMask,
      ...viaDial(url, {
        socketPath: unix?.path,
        tunnel: tunnelTo("peer", address),
        tls: tls?.callOptions(),
        refreshMs: nameRefreshMs,
        signal,
        timeoutMs,
      }),
    });
    signal.addEventListener("abort", () => socket.terminate());

    let reason: string | undefined;
    let isRoutineRejection = false;
    let upgradeResponse: IncomingMessage | undefined;
    const onResponse = ({ headers }: IncomingMessage): void => {
      if (usesTls(url)) self.formerCluster?.onHandshake(self, headers);
    };
    socket.on("upgrade", (response) => {
      upgradeResponse = response;
      onResponse(response);
      reason = checkResponse(response.headers, self, { peer, peerStatus });
      if (reason !== undefined) socket.terminate();
    });
    socket.on("unexpected-response", (_request, response) => {
      reason = describeErrorResponse(response);
      obeyRetryAfter(url.href, reason, response);
      isRoutineRejection = isRoutine(response.headers[rejectionHeader]);
      socket.terminate();
      onResponse(response);
      reportRejection(response, self, { peer, peerStatus });
    });

    const onError = (error: Error): void => {
      this.#attempt = undefined;
      if (this.#closed || !this.#options.isWanted()) return;

      if (!isRoutineRejection) this.#onFailure(address, reason ?? error.message, error);
      this.#refusedAttempts = isConnectionRefused(error) ? this.#refusedAttempts + 1 : 0;
      if (this.#refusedAttempts >= addresses.length) this.#options.onRejected();
      this.dialLater();
    };
    socket.on("error", onError);
    socket.on("open", () => {
      socket.off("error", onError);
      this.#attempt = undefined;
      if (upgradeResponse !== undefined) this.#options.onOpen(socket, upgradeResponse);
    });
  }

  /** Resets the backoff once a connection has opened, in either direction. */
  onConnected(): void {
    const { log, peer } = this.#target;
    const { connectionKind } = this.#options;
    // Entry scripts for etcd wait for this message.
    log.info("established TCP streaming connection with remote peer", {
      peer,
      lane: connectionKind,
    });

    this.#failures = 0;
    this.#refusedAttempts = 0;
    this.#reasons.clear();
  }

  /**
   * A peer's own connection hides that this member rejects its server's certificate. The link is
   * lost once the peer rejects this member's too, so the operator must learn of it before.
   */
  checkServerCertificates(): void {
    const { addresses, log, peer, tls } = this.#target;
    for (const address of tls?.gate.hasLists ? addresses : []) {
      fetchMembers(address, tls).catch((error) => {
        if (!(error instanceof NotAdmittedError) || this.#closed) return;
        const fields = { peer, address, why: error.message, ...outgoingHint("", error.message) };
        log.warn("a peer has connected, but this member cannot connect to it", fields);
      });
    }
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#redialTimer);
    this.#attempt?.abort();
  }

  #onFailure(address: string, reason: string, error: Error): void {
    this.#addressIndex++;
    const { log, peer, isEnrolled, isStarting } = this.#target;
    const { connectionKind } = this.#options;

    // A member is added before it listens, and listens before it accepts peers.
    const isRefused = listCodes(error).includes("ECONNREFUSED") || reason.includes(startingReason);
    const isExpected = isRefused && isStarting?.(peer) === true;
    // A peer may be down for days, so warn once per address and reason, not once per attempt.
    const level = isExpected || reason === this.#reasons.get(address) ? "debug" : "warn";
    log[level]("could not connect to a peer", {
      peer,
      address,
      lane: connectionKind,
      why: reason,
      ...outgoingHint(address, reason, isEnrolled),
      failures: this.#failures,
    });
    if (!isExpected) this.#reasons.set(address, reason);
  }

  /** Dials after the next backoff interval. */
  dialLater(): void {
    if (this.#closed) return;
    clearTimeout(this.#redialTimer);

    const { redialMsMin, redialMsMax } = this.#limits;
    const delayMs = Math.min(redialMsMax, redialMsMin * 2 ** Math.min(this.#failures, 30));
    this.#failures++;

    const jitterMsMax = Math.floor(delayMs / 2);
    const jitterMs = this.#target.random.integer(jitterMsMax + 1);
    this.#redialTimer = setTimeout(() => this.dial(), delayMs - jitterMs);
  }
}

/** An address that timed out may belong to a running peer, whatever the others report. */
function isConnectionRefused(error: Error): boolean {
  const codes = listCodes(error);
  return codes.includes("ECONNREFUSED") && !codes.includes("ETIMEDOUT");
}

/** A dial has one code for each address of the name. */
function listCodes(error: Error): readonly unknown[] {
  const errors = isAggregateError(error.cause) ? error.cause.errors : [error];
  return errors.map(errorCode);
}

// Masks protect proxies from plain text that an attacker chose in a browser; members have neither
// between them. With a zero mask, ws sends the bytes unchanged: 14 instead of 95 µs for 16 KiB.
function zeroMask(mask: Buffer): void {
  mask.fill(0);
}

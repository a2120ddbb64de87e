// All limits of the HTTP/2 server, with their defaults.
import { ConnectionFault, ErrorCode } from "./frames.ts";

export interface Http2Limits {
  /** Open streams of one connection. Further ones are rejected. */
  readonly streamsPerConnectionMax: number;
  /** The stream limit advertised to the peer, which delays calls beyond it. 0 advertises none. */
  readonly advertisedStreamsMax: number;

  /**
   * The idle time, in whole seconds, before the connection sends a ping. Infinity disables pings.
   */
  readonly pingAfterMs: number;
  /** Time for the response to a ping before the connection ends. */
  readonly pingResponseMsMax: number;

  /**
   * Size of the decoded header list (RFC 9113, 6.5.2), as advertised to the peer. A larger one
   * resets the stream with ENHANCE_YOUR_CALM.
   */
  readonly headerListBytesMax: number;
  /**
   * Size of the encoded header block in all its frames. A larger one ends the connection with
   * ENHANCE_YOUR_CALM.
   */
  readonly headerBlockBytesMax: number;
  /** CONTINUATION frames of one block. More end the connection with ENHANCE_YOUR_CALM. */
  readonly continuationFramesMax: number;

  /**
   * Streams that the peer resets right after opening them, or that we reset because of its errors:
   * at once, and per second on average.
   */
  readonly resetsBurstMax: number;
  readonly resetsPerSecMax: number;
  /** The same for frames that carry no work: PING, SETTINGS, empty DATA, PRIORITY, unknown ones. */
  readonly idleFramesBurstMax: number;
  readonly idleFramesPerSecMax: number;

  /** Framed bytes that the socket has not accepted yet. Above this, no more DATA is framed. */
  readonly outputBytesHigh: number;
  /** Above this, the connection is not read until the socket has accepted everything. */
  readonly outputBytesMax: number;
  /**
   * The longest response, and the unsent responses of a connection. Above this, no read is started;
   * large ones already stop at a quarter. Responses to writes may use up to twice as much, and are
   * rejected beyond.
   */
  readonly queuedBytesPerConnectionMax: number;

  /**
   * Credit, besides the initial window, for the long messages of one connection; further messages
   * wait. A connection whose requests use twice as much memory gets a smaller initial window.
   */
  readonly creditBytesPerConnectionMax: number;
  /**
   * Receive window of a connection, at least 65,535 bytes. A stream's window starts at the
   * protocol's 65,535.
   */
  readonly connectionWindowBytes: number;

  /** The time that a new peer has for its preface, SETTINGS and SETTINGS acknowledgement. */
  readonly handshakeMsMax: number;
  /** Minimum delay of a response to PING while calls are open; the maximum is twice that. */
  readonly pingHoldMs: number;
  /**
   * How long a socket may accept nothing, or a complete response may get no window, before it is
   * closed.
   */
  readonly stallMsMax: number;
  /**
   * Replaces `stallMsMax` for clients with more than `smallResponseBytes` unread, while other
   * connections wait for capacity.
   */
  readonly contendedStallMsMax: number;
  /** Time from our last frame to the end of the socket. */
  readonly lingerMsMax: number;
}

const kib = 1024;
const mib = 1024 * kib;

export const defaultHttp2Limits: Http2Limits = {
  streamsPerConnectionMax: 262_144,
  advertisedStreamsMax: 0,
  pingAfterMs: 7_200_000,
  pingResponseMsMax: 20_000,
  headerListBytesMax: mib,
  headerBlockBytesMax: 2 * mib,
  continuationFramesMax: 256,
  resetsBurstMax: 10_000,
  resetsPerSecMax: 1_000,
  idleFramesBurstMax: 10_000,
  idleFramesPerSecMax: 500,
  outputBytesHigh: 256 * kib,
  outputBytesMax: mib,
  queuedBytesPerConnectionMax: 256 * mib,
  creditBytesPerConnectionMax: 16 * mib,
  connectionWindowBytes: 4 * mib,
  handshakeMsMax: 10_000,
  pingHoldMs: 25,
  stallMsMax: 600_000,
  contendedStallMsMax: 10_000,
  lingerMsMax: 1_000,
};

/**
 * So much output reaches even a slow client at once. More may wait in the kernel, which discards it
 * if the client sends anything after the socket was closed.
 */
export const immediateBytesMax = 64 * kib;

/**
 * Work earns tokens beyond the burst, since a client may send a late frame or two for each of its
 * streams at once.
 */
const earnedTokensMax = 4 * defaultHttp2Limits.streamsPerConnectionMax;

/** A token bucket: `burstMax` at once, `perSecMax` on average. */
export class TokenBucket {
  readonly #burstMax: number;
  readonly #perSecMax: number;
  readonly #reason: string;
  #left: number;

  /** @param reason sent to a peer that exceeds the limit. */
  constructor(reason: string, options: { readonly burstMax: number; readonly perSecMax: number }) {
    this.#reason = reason;
    this.#burstMax = options.burstMax;
    this.#perSecMax = options.perSecMax;
    this.#left = options.burstMax;
  }

  /** @throws {ConnectionFault} ENHANCE_YOUR_CALM if the bucket is empty. */
  take(cost: number): void {
    this.#left -= cost;
    if (this.#left < 0) throw new ConnectionFault(ErrorCode.enhanceYourCalm, this.#reason);
  }

  /** Adds tokens for useful work of the peer. */
  addTokens(tokens: number): void {
    this.#left = Math.min(earnedTokensMax, this.#left + tokens);
  }

  refill(elapsedMs: number): void {
    const tokens = Math.min((this.#perSecMax * elapsedMs) / 1000, this.#burstMax - this.#left);
    if (tokens > 0) this.#left += tokens;
  }
}

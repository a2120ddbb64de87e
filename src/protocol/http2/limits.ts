// All limits of the HTTP/2 server, with their defaults.
import { ConnectionFault, ErrorCode } from "./frames.ts";

export interface Http2Limits {
  /** Open streams of one connection. Further ones are rejected. */
  readonly streamsPerConnectionMax: number;
  /** Stream limit advertised to the peer, which delays calls beyond it. 0: advertise none. */
  readonly advertisedStreamsMax: number;
  /** Silence before the connection sends a ping, in whole seconds. Infinity: it sends none. */
  readonly pingAfterMs: number;
  /** Time for the response to a ping before the connection ends. */
  readonly pingResponseMsMax: number;
  /**
   * Size of the decoded header list (RFC 9113, 6.5.2), as advertised to the peer. A larger one resets
   * the stream with ENHANCE_YOUR_CALM.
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
   * Bytes of responses that wait for window or the socket. Above this, no read is started; long reads
   * already stop at a quarter. Responses to reads in progress may use up to twice as much, and are
   * rejected beyond.
   */
  readonly queuedBytesPerConnectionMax: number;
  readonly queuedBytesServerMax: number;
  /** The longest response. Default: `queuedBytesPerConnectionMax`. A longer one is written in portions. */
  readonly responseBytesMax?: number;
  /** Open calls and their complete requests, in all connections. Beyond this, the heaviest loses some. */
  readonly callBytesServerMax: number;
  /**
   * Whether these limits are so low that a few hundred clients reach them. Then connections divide the
   * buffers that each otherwise has for itself, and the messages of streams wait for capacity.
   */
  readonly isMemoryScarce: boolean;
  /**
   * Bytes of incomplete request messages. Flow control normally keeps them far lower. Beyond this,
   * requests of the heaviest connection are rejected.
   */
  readonly heldBytesPerConnectionMax: number;
  readonly heldBytesServerMax: number;
  /**
   * Extra window, besides the initial one, lent to long messages of one connection; further
   * messages wait. A connection that holds twice as much gets a smaller initial window.
   */
  readonly lentBytesPerConnectionMax: number;
  /**
   * Receive window of a connection, at least 65,535 bytes. A stream's window starts at the
   * protocol's 65,535.
   */
  readonly connectionWindowBytes: number;
  /**
   * Time from accepting a connection to the peer's preface, SETTINGS and SETTINGS acknowledgement.
   */
  readonly handshakeMsMax: number;
  /** Minimum delay of a response to PING while calls are open; the maximum is twice that. */
  readonly pingHoldMs: number;
  /** Time without progress of a socket that has bytes to send. */
  readonly stallMsMax: number;
  /**
   * Time without window for a complete response. Its client does not read it, so the stream is reset.
   */
  readonly responseStallMsMax: number;
  /**
   * Replaces the last two limits for clients with more than `smallResponseBytes` unread, while other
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
  queuedBytesServerMax: 512 * mib,
  callBytesServerMax: Number.POSITIVE_INFINITY,
  isMemoryScarce: false,
  heldBytesPerConnectionMax: 128 * mib,
  heldBytesServerMax: 512 * mib,
  lentBytesPerConnectionMax: 16 * mib,
  connectionWindowBytes: 4 * mib,
  handshakeMsMax: 10_000,
  pingHoldMs: 25,
  stallMsMax: 600_000,
  responseStallMsMax: 600_000,
  contendedStallMsMax: 60_000,
  lingerMsMax: 1_000,
};

/** Responses up to this size take too little memory to matter. */
export const smallResponseBytes = ({ isMemoryScarce }: Http2Limits): number =>
  isMemoryScarce ? 16 * kib : mib;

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

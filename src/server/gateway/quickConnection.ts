// A connection with plain requests: short calls, one after the other. The first request that is not
// plain goes to node:http, together with everything that follows it on the connection.
//
//   socket ──▶ rest ──▶ head, body ──▶ gateway.handle ──▶ QuickReply ──▶ output ──▶ one write a turn
//               │ not plain
//               └─────────▶ onLeave: socket and rest

import type { Socket } from "node:net";
import { addressOf } from "../../base/addressOf.ts";
import { unreachable } from "../../base/assert.ts";
import type { ByteBudget } from "../../protocol/http2/limits.ts";
import { badRequest } from "./errors.ts";
import type { Fields, HttpReply, ReplyEvents } from "./exchange.ts";
import {
  isSameHead,
  type QuickHead,
  type QuickHeadRules,
  quickHeadBytesMax,
  readQuickHead,
} from "./quickHead.ts";
import type { ResponseHeads } from "./responseHead.ts";
import type { Gateway } from "./server.ts";

/** Longest body of a plain request. */
const quickBodyBytesMax = 65_536;
/** A request in more pieces than this arrives too slowly; node:http handles such clients. */
const quickPiecesMax = 8;
/**
 * Bytes of pipelined requests above which the socket is not read until the present request is
 * answered.
 */
const quickAheadBytesMax = 65_536;
/** Unread bytes of answers above which no further request of the client is handled. */
const quickBehindBytesMax = 1_048_576;

/** Shared by all connections. */
export interface QuickHost {
  readonly gateway: Gateway;
  readonly heads: ResponseHeads;
  /** Bytes of incomplete requests. */
  readonly held: ByteBudget;
  /** Counts the checks of time limits. */
  readonly beat: number;
  /** Connections close after their present answer. */
  readonly isClosing: boolean;
  /** Requests a `flush` at the end of the turn. */
  onOutput(connection: QuickConnection): void;
  /** Hands over the socket, which is paused and has no listeners. */
  onLeave(connection: QuickConnection, rest: Buffer): void;
}

/** What the connection is waiting for. */
export type QuickWait = "request" | "head" | "body" | "answer" | "client";

const noBytes = Buffer.alloc(0);

export class QuickConnection {
  readonly socket: Socket;
  /** Beat at which the present wait began. */
  sinceBeat: number;
  readonly #host: QuickHost;
  readonly #headRules: QuickHeadRules;
  readonly #onData = (chunk: Buffer): void => this.#onChunk(chunk);
  readonly #onEnd = (): void => this.#ended();
  readonly #onClose = (): void => this.#closed();
  readonly #onDrain = (): void => this.#unblock();
  // No data was sent or received for a long time: close if the client does not read its answers.
  readonly #onTimeout = (): void => {
    if (this.socket.writableLength > 0) this.socket.destroy();
  };
  /** Bytes that were read but not answered yet. */
  #rest: Buffer = noBytes;
  #heldBytes = 0;
  #pieces = 0;
  /** How much of an incomplete request has arrived. */
  #begun: "no" | "head" | "body" = "no";
  /** Head of the last request, since most clients repeat the same one. */
  #head: QuickHead | undefined;
  /** Reply to the request under way. */
  #reply: QuickReply | undefined;
  #output = "";
  #isBlocked = false;
  #isReading = false;
  #isOurs = true;
  /** Whether the client has ended its side. */
  #isSilent = false;

  constructor(socket: Socket, host: QuickHost) {
    this.socket = socket;
    this.sinceBeat = host.beat;
    this.#host = host;
    // Node counts the size of a head differently, so leave heads near its limit to Node.
    const bytesMax = Math.min(quickHeadBytesMax, host.gateway.limits.headerBytesMax / 2);
    this.#headRules = {
      isSecure: "encrypted" in socket,
      address: addressOf(socket),
      bytesMax,
    };
  }

  get wait(): QuickWait {
    if (this.#reply !== undefined) return "answer";
    if (this.socket.writableLength > 0) return "client";
    return this.#begun === "no" ? "request" : this.#begun;
  }

  /** Starts to serve the paused socket; `first` was already read from it. */
  start(first: Buffer): void {
    this.socket.on("data", this.#onData);
    this.socket.on("end", this.#onEnd);
    this.socket.on("close", this.#onClose);
    this.socket.on("timeout", this.#onTimeout);
    this.socket.setTimeout(this.#host.gateway.limits.answerStallMsMax);
    this.#onChunk(first);
    if (this.#isOurs && !this.#isBlocked) this.socket.resume();
  }

  /** Writes the answers of the turn. */
  flush(): void {
    const { socket } = this;
    if (this.#output === "" || !socket.writable) return;
    socket.write(this.#output, "latin1");
    this.#output = "";
    if (this.#host.isClosing && this.#reply === undefined) socket.end(() => socket.destroy());
    else if (socket.writableLength > quickBehindBytesMax) this.#block();
    else this.#reply?.onRoom();
  }

  /** Called by `QuickReply` with the answer, one character per byte. */
  onResponse(text: string): void {
    if (this.#output === "") this.#host.onOutput(this);
    this.#output += text;
    this.#reply = undefined;
    this.sinceBeat = this.#host.beat;
    if (this.#isReading || this.#isBlocked || this.#host.isClosing) return;
    this.#goOn();
  }

  /**
   * Called by `QuickReply` with a part of the answer, one character per byte.
   * @returns false if too much is queued.
   */
  onPiece(text: string): boolean {
    if (this.#output === "") this.#host.onOutput(this);
    this.#output += text;
    return this.backlogBytes <= quickBehindBytesMax;
  }

  get isSilent(): boolean {
    return this.#isSilent;
  }

  /** Bytes that were written but not yet received by the client. */
  get backlogBytes(): number {
    return this.#output.length + this.socket.writableLength;
  }

  #onChunk(chunk: Buffer): void {
    this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    this.#pieces++;
    if (this.#reply === undefined && !this.#isBlocked) this.#read();
    else if (!this.#hold(this.#rest.length)) this.socket.destroy();
    else if (this.#rest.length > quickAheadBytesMax) this.socket.pause();
  }

  // Handles requests for as long as each is answered at once.
  #read(): void {
    const rest = this.#rest;
    let at = 0;
    let taken = 0;
    this.#isReading = true;
    while (taken >= 0 && at < rest.length && this.#reply === undefined && !this.#isBlocked) {
      taken = this.#take(at);
      if (taken > 0) at += taken;
      if (this.#output.length > quickBehindBytesMax) this.flush();
    }
    this.#isReading = false;
    this.#rest = at === rest.length ? noBytes : rest.subarray(at);
    if (at > 0) this.#pieces = this.#rest.length === 0 ? 0 : 1;
    const mayStay = taken >= 0 || (this.#begun !== "no" && this.#pieces < quickPiecesMax);
    if (!mayStay || !this.#hold(this.#rest.length)) this.#leave();
  }

  /** @returns the length of the request at `at`; -1 if it is incomplete or not plain. */
  #take(at: number): number {
    const head = this.#headAt(at);
    const bodyAt = typeof head === "object" ? at + head.bytes.length : 0;
    if (typeof head !== "object" || bodyAt + head.bodyBytes > this.#rest.length) {
      if (this.#begun === "no") this.sinceBeat = this.#host.beat;
      this.#begun = typeof head === "object" ? "body" : (head ?? "no");
      return -1;
    }
    this.#head = head;
    this.#begun = "no";
    const { gateway } = this.#host;
    const reply = new QuickReply(this, this.#host, gateway.commonFields(head));
    this.#reply = reply;
    const wanted = gateway.handle(head, reply);
    if (wanted.kind === "whole")
      wanted.onBody(this.#rest.subarray(bodyAt, bodyAt + head.bodyBytes));
    else if (wanted.kind === "parts") unreachable("the fast path does not serve streams");
    return bodyAt + head.bodyBytes - at;
  }

  #headAt(at: number): QuickHead | "head" | undefined {
    const known = this.#head;
    if (known !== undefined && isSameHead(known, this.#rest, at)) return known;
    const head = readQuickHead(this.#rest, at, this.#headRules);
    if (head === undefined) return undefined;
    if (head === "cut") return "head";
    const { gateway } = this.#host;
    const bodyBytesMax = Math.min(quickBodyBytesMax, gateway.limits.bodyBytesMax);
    return gateway.isUnary(head.path) && head.bodyBytes <= bodyBytesMax ? head : undefined;
  }

  #leave(): void {
    this.flush();
    this.#hold(0);
    this.#isOurs = false;
    this.socket.off("data", this.#onData);
    this.socket.off("end", this.#onEnd);
    this.socket.off("close", this.#onClose);
    this.socket.off("timeout", this.#onTimeout);
    // Remove all listeners: the next owner reads the rest of the data.
    this.socket.off("drain", this.#onDrain);
    this.socket.pause();
    this.#host.onLeave(this, this.#rest);
  }

  // Stops until the client has received what is queued.
  #block(): void {
    this.#isBlocked = true;
    this.socket.pause();
    this.socket.once("drain", this.#onDrain);
  }

  #unblock(): void {
    this.#isBlocked = false;
    this.sinceBeat = this.#host.beat;
    this.#reply?.onRoom();
    if (this.#reply === undefined) this.#goOn();
  }

  // Continues with the next request, or ends the connection.
  #goOn(): void {
    if (this.#rest.length > 0) this.#read();
    if (!this.#isOurs || this.#isBlocked) return;
    if (!this.#isSilent) {
      if (this.socket.isPaused()) this.socket.resume();
    } else if (this.#reply === undefined) this.#end();
  }

  #ended(): void {
    this.#isSilent = true;
    this.#reply?.onSilence();
    if (this.#reply === undefined && !this.#isBlocked) this.#end();
  }

  #end(): void {
    this.flush();
    // An incomplete request may be left.
    if (this.#rest.length > 0) this.socket.end(badRequest);
    else this.socket.end();
  }

  /**
   * Counts the bytes that are held.
   * @returns false, holding none, if the limit is reached.
   */
  #hold(bytes: number): boolean {
    const { held } = this.#host;
    held.give(this.#heldBytes);
    this.#heldBytes = held.take(bytes) ? bytes : 0;
    return this.#heldBytes === bytes;
  }

  #closed(): void {
    this.#isOurs = false;
    this.#hold(0);
    this.#reply?.onGone();
  }
}

/** The answer to one request. Anything that its call writes later is dropped. */
class QuickReply implements HttpReply {
  readonly #connection: QuickConnection;
  readonly #host: QuickHost;
  readonly #common: Fields;
  #isOver = false;
  #isFull = false;
  #events: ReplyEvents | undefined;

  constructor(connection: QuickConnection, host: QuickHost, common: Fields) {
    this.#connection = connection;
    this.#host = host;
    this.#common = common;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  whole(status: number, fields: Fields, body: string | Buffer): void {
    if (this.#isOver) return;
    this.#isOver = true;
    const text = oneCharAByte(body);
    const head = this.#host.heads.text(status, fields, this.#common, text.length);
    this.#connection.onResponse(head + text);
  }

  abort(): void {
    this.#isOver = true;
    this.#connection.socket.destroy();
  }

  listen(events: ReplyEvents): void {
    this.#events = events;
    if (this.#connection.isSilent) queueMicrotask(events.onSilence);
  }

  onGone(): void {
    this.#isOver = true;
    this.#events?.onClose();
  }

  onSilence(): void {
    this.#events?.onSilence();
  }

  /** The connection accepts more data. */
  onRoom(): void {
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#events?.onDrain();
  }

  begin(status: number, fields: Fields): void {
    if (!this.#isOver)
      this.#connection.onPiece(this.#host.heads.chunked(status, fields, this.#common));
  }

  write(part: string): boolean {
    // An empty chunk would end the answer.
    if (this.#isOver || part === "") return !this.#isOver;
    const text = oneCharAByte(part);
    const piece = `${text.length.toString(16)}\r\n${text}\r\n`;
    this.#isFull = !this.#connection.onPiece(piece);
    return !this.#isFull;
  }

  get backlogBytes(): number {
    return this.#connection.backlogBytes;
  }

  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#connection.onResponse(lastChunk);
  }
}

const lastChunk = "0\r\n\r\n";

/** UTF-8 as a string with one character per byte, to be written as latin1. */
function oneCharAByte(text: string | Buffer): string {
  if (typeof text !== "string") return text.toString("latin1");
  return Buffer.byteLength(text) === text.length ? text : Buffer.from(text).toString("latin1");
}

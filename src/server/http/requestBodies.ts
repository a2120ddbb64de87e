// Collects the bodies of HTTP/1.1 requests within the memory for unfinished requests.

import type { IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { remoteHostOf } from "../../base/addressOf.ts";
import { joinBytes } from "../../base/bytes.ts";
import { type EtcdError, errMessageTooLarge } from "../../base/errors.ts";
import { bytesPerPart, isWorthJoining, MessageParts } from "../../base/memory/partCompactor.ts";
import { type Account, SharedBudget } from "../../base/memory/sharedBudget.ts";
import { type ClientMemory, reducedWindowBytes } from "../../protocol/memory/clientMemory.ts";
import { errBodyBacklog, rejectRequest } from "./errors.ts";
import type { HttpLimits, HttpReply } from "./exchange.ts";

/** Node reads up to two chunks of a body before it pauses the socket. */
const readAheadBytesMax = 2 * 65_536;

export class RequestBodies {
  readonly #limits: HttpLimits;
  readonly #memory: ClientMemory;
  /**
   * The budget for the first bytes of waiting bodies. If they counted as unfinished requests, they
   * would displace the bodies that they wait for.
   */
  readonly #readAhead: SharedBudget;

  constructor(limits: HttpLimits, memory: ClientMemory) {
    this.#limits = limits;
    this.#memory = memory;
    this.#readAhead = new SharedBudget(() => memory.unfinishedRequests.usedMax / 2);
  }

  /** A long body waits in the socket until there is memory for it. */
  read(
    incoming: IncomingMessage,
    response: ServerResponse,
    reply: HttpReply,
    onBody: (body: Buffer) => void,
  ): void {
    const bytes = Math.min(announcedBytes(incoming), this.#limits.bodyBytesMax);
    if (bytes <= reducedWindowBytes) {
      this.#collect(incoming, reply, onBody);
      return;
    }

    const reject = (): void => {
      readAheadAccount.close();
      this.#reject(incoming, reply, errBodyBacklog);
    };
    const readAheadAccount = this.#readAhead.open({
      group: remoteHostOf(incoming.socket) ?? "",
      reclaim: reject,
    });
    if (!readAheadAccount.take(Math.min(bytes, readAheadBytesMax))) {
      reject();
      return;
    }

    compactUnreadBody(incoming);
    const returnCredit = this.#memory.credit.request(bytes, () => {
      readAheadAccount.close();
      if (!reply.isOver) this.#collect(incoming, reply, onBody);
    });
    response.once("close", () => {
      readAheadAccount.close();
      returnCredit();
    });
  }

  #collect(incoming: IncomingMessage, reply: HttpReply, onBody: (body: Buffer) => void): void {
    const { bodyBytesMax, messageBytesMax } = this.#limits;
    const announced = announcedBytes(incoming);
    const parts = new MessageParts();
    let account: Account | undefined;

    const rejectBody = (error: EtcdError): void => {
      incoming.removeAllListeners("data").removeAllListeners("end");
      account?.close();
      parts.clear();
      this.#reject(incoming, reply, error);
    };
    const reserveMemory = (growthBytes: number): boolean => {
      account ??= this.#memory.unfinishedRequests.open({
        group: remoteHostOf(incoming.socket) ?? "",
        reclaim: () => rejectBody(errBodyBacklog),
      });
      return account.take(growthBytes);
    };

    incoming.on("data", (chunk: Buffer) => {
      this.#memory.onTransfer?.();
      const bytes = parts.length + chunk.length;
      if (bytes > bodyBytesMax) {
        rejectBody(errMessageTooLarge(Math.max(announced, bytes), messageBytesMax));
        return;
      }

      // The part that completes a body is not counted, since it is not kept for long.
      const growthBytes = parts.add(chunk);
      if (bytes !== announced && !reserveMemory(growthBytes)) rejectBody(errBodyBacklog);
    });

    incoming.on("end", () => {
      account?.close();
      // An idle connection keeps its last request object, and these listeners with it.
      onBody(parts.take());
    });
    // The client may disconnect before the end of the body.
    incoming.on("close", () => account?.close());
  }

  /** Reads and drops the rest of the body, until the time limit of the request. */
  #reject(incoming: IncomingMessage, reply: HttpReply, error: EtcdError): void {
    incoming.on("data", () => this.#memory.onTransfer?.());
    rejectRequest(reply, error);
  }
}

/**
 * Call it for a request that must wait. Node limits the bytes that it reads ahead, but not the
 * number of their chunks.
 */
export function compactUnreadBody(incoming: IncomingMessage): void {
  let chunkCount = 0;
  incoming.push = (chunk: Uint8Array | null): boolean => {
    const { readableLength: length, readableFlowing } = incoming;
    chunkCount++;

    const isUnread = chunk !== null && readableFlowing === null && length > 0;
    if (!isUnread || !isWorthJoining(length, length + chunkCount * bytesPerPart)) {
      return Readable.prototype.push.call(incoming, chunk);
    }

    const parts: Uint8Array[] = [];
    while (incoming.readableLength > 0) parts.push(incoming.read());
    chunkCount = 0;
    return Readable.prototype.push.call(incoming, joinBytes([...parts, chunk]));
  };
}

const announcedBytes = ({ headers }: IncomingMessage): number =>
  Number(headers["content-length"] ?? 0);

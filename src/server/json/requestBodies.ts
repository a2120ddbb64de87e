// Collects the bodies of HTTP/1.1 requests within the memory for unfinished requests.
import type { IncomingMessage, ServerResponse } from "node:http";
import { remoteHostOf } from "../../base/addressOf.ts";
import { type EtcdError, errMessageTooLarge } from "../../base/errors.ts";
import { type Account, SharedBudget } from "../../base/memory/sharedBudget.ts";
import { type ClientMemory, reducedWindowBytes } from "../../protocol/http2/clientMemory.ts";
import { errBodyBacklog, rejectRequest } from "./errors.ts";
import type { GatewayLimits, HttpReply } from "./exchange.ts";

/** Node reads up to two chunks of a body before it pauses the socket. */
const readAheadBytesMax = 2 * 65_536;
const noBytes = Buffer.alloc(0);

export class RequestBodies {
  readonly #limits: GatewayLimits;
  readonly #memory: ClientMemory;
  /**
   * The budget for the first bytes of waiting bodies. If they counted as unfinished requests, they
   * would displace the bodies that they wait for.
   */
  readonly #readAhead: SharedBudget;

  constructor(limits: GatewayLimits, memory: ClientMemory) {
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
    const parts: Buffer[] = [];
    let bytes = 0;
    let account: Account | undefined;

    const rejectBody = (error: EtcdError): void => {
      incoming.removeAllListeners("data").removeAllListeners("end");
      account?.close();
      parts.length = 0;
      this.#reject(incoming, reply, error);
    };
    const reserveMemory = (chunkBytes: number): boolean => {
      account ??= this.#memory.unfinishedRequests.open({
        group: remoteHostOf(incoming.socket) ?? "",
        reclaim: () => rejectBody(errBodyBacklog),
      });
      return account.take(chunkBytes);
    };

    incoming.on("data", (chunk: Buffer) => {
      this.#memory.onTransfer?.();
      bytes += chunk.length;
      if (bytes > bodyBytesMax) {
        rejectBody(errMessageTooLarge(Math.max(announced, bytes), messageBytesMax));
      } else if (bytes === announced || reserveMemory(chunk.length)) {
        // The part that completes a body is not counted, since it is not kept for long.
        parts.push(chunk);
      } else {
        rejectBody(errBodyBacklog);
      }
    });

    incoming.on("end", () => {
      account?.close();
      // An idle connection keeps its last request object, and these listeners with it.
      const bodyParts = parts.splice(0);
      onBody(bodyParts.length > 1 ? Buffer.concat(bodyParts) : (bodyParts[0] ?? noBytes));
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

const announcedBytes = ({ headers }: IncomingMessage): number =>
  Number(headers["content-length"] ?? 0);

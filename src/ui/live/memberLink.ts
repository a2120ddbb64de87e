// The page's connection to one member. It reopens the stream of activity samples whenever it ends.
import { utf8Text } from "../../base/bytes.ts";
import { asUser, type ChannelWithHeaders } from "../../client/connection/authChannel.ts";
import { dialWith, type WebSocketClass } from "../../client/connection/browserSocket.ts";
import type { Channel, Credentials } from "../../client/connection/channel.ts";
import { pause } from "../../client/connection/retry.ts";
import { SocketChannel } from "../../client/connection/socketChannel.ts";
import type { ClusterIds } from "../../protocol/clusterIds.ts";
import {
  type ActivitySample,
  type Hello,
  inspectPath,
  sampleMs,
} from "../../protocol/inspect/protocol.ts";
import { nowMs } from "./history.ts";
import { inspect } from "./inspect.ts";
import { runningTimeMs } from "./runningTime.ts";

const silentAfterMs = 6 * sampleMs;
const retryMs = 300;

export interface LinkEvents {
  /** @returns whether a server with these IDs may receive the user's password and token. */
  trusts(ids: ClusterIds): boolean;
  /** @returns whether this is a member of the cluster. Only members are asked for samples. */
  onHello(hello: Hello): boolean;
  onSample(sample: ActivitySample, link: MemberLink): void;
  onError(error: unknown, link: MemberLink): void;
}

export interface LinkLogin {
  readonly credentials: Credentials | undefined;
  /**
   * Returns the link to log in through, since a learner or a partitioned member issues no token.
   */
  readonly issuer: () => MemberLink | undefined;
}

export class MemberLink {
  /** The channel that makes calls as the logged-in user. */
  readonly channel: Channel;
  readonly #socket: SocketChannel;
  readonly #events: LinkEvents;
  #lastMessageMs = Number.NEGATIVE_INFINITY;

  id: string | undefined;
  sample: ActivitySample | undefined;
  sampleAtMs: number | undefined;
  /** The time of the member's election, or undefined unless it is the leader. */
  electedAtMs: number | undefined;

  /** @param pageUrl where this member serves the page. */
  constructor(pageUrl: string, { credentials, issuer }: LinkLogin, events: LinkEvents) {
    const url = new URL("ws", pageUrl).href.replace(/^http/, "ws");
    const dial = dialWith(WebSocket as WebSocketClass);
    const routing = { isPinned: true, ...(credentials && { accepts: events.trusts }) };
    const socket = new SocketChannel([url], dial, {}, routing);
    const socketFor = (path: string): Channel =>
      path.endsWith("/Authenticate") ? (issuer() ?? this).#socket : socket;
    const routed: ChannelWithHeaders = {
      get closed() {
        return socket.closed;
      },
      unary: (path, message, options) => socketFor(path).unary(path, message, options),
      stream: (path, reader, options) => socket.stream(path, reader, options),
      header: (name, value) => socket.header(name, value),
      close: () => socket.close(),
    };

    this.#socket = socket;
    this.channel = asUser(routed, credentials);
    this.#events = events;
    void this.#run();
  }

  /** Whether a member of this cluster has sent a sample on the current connection. */
  get isConnected(): boolean {
    return Number.isFinite(this.#lastMessageMs);
  }

  get isResponsive(): boolean {
    return runningTimeMs() - this.#lastMessageMs < silentAfterMs;
  }

  close(): void {
    this.channel.close();
  }

  async #run(): Promise<void> {
    while (!this.channel.closed) {
      try {
        const hello = await inspect(this.#socket, "Hello", {});
        if (this.#events.onHello(hello)) await this.#listen(hello);
      } catch (error) {
        this.#events.onError(error, this);
      }
      this.#lastMessageMs = Number.NEGATIVE_INFINITY;
      await pause(retryMs, undefined);
    }
  }

  #listen({ id }: Hello): Promise<void> {
    if (id !== this.id) this.sample = undefined;
    this.id = id;

    return new Promise((resolve, reject) => {
      this.channel.stream(inspectPath("Activity"), {
        onMessage: (message) => this.#onSample(JSON.parse(utf8Text(message))),
        onEnd: (error) => (error === undefined ? resolve() : reject(error)),
      });
    });
  }

  #onSample(sample: ActivitySample): void {
    this.#lastMessageMs = runningTimeMs();
    const isSameTerm = sample.raft.term === this.sample?.raft.term;
    if (sample.leaderForMs === undefined) this.electedAtMs = undefined;
    else if (!isSameTerm || !this.electedAtMs) this.electedAtMs = nowMs() - sample.leaderForMs;

    this.sample = sample;
    this.sampleAtMs = nowMs();
    this.#events.onSample(sample, this);
  }
}

// Collects the messages of a turn into one frame per peer. If the link supports it, long messages
// go into a second frame, so that no heartbeat waits behind megabytes.
import type { MemberId } from "../../base/brand.ts";
import type { Message } from "../../raft/message.ts";
import type { MemberObserver } from "../observer.ts";
import { FrameWriter } from "../peer/frame.ts";
import type { PeerLink } from "../peer/link.ts";

type Writers = Map<MemberId, FrameWriter>;

export class Outbox {
  /** There is an observer only while a dashboard or tracing is active. */
  observer: MemberObserver | undefined = undefined;
  readonly #link: PeerLink;
  readonly #writers: Writers = new Map();
  readonly #longWriters: Writers = new Map();
  readonly #lastHeartbeats = new Map<MemberId, Message>();
  readonly #requestSnapshot: (peer: MemberId) => void;
  #isEmpty = true;

  /** @param wantSnapshot requests a snapshot for the peer, which is sent on another connection. */
  constructor(link: PeerLink, wantSnapshot: (peer: MemberId) => void) {
    this.#link = link;
    this.#requestSnapshot = wantSnapshot;
  }

  /** For each peer, the last heartbeat or answer to one. */
  get lastBeats(): readonly Message[] {
    return [...this.#lastHeartbeats.values()];
  }

  add(messages: readonly Message[]): void {
    if (messages.length === 0) return;
    this.#isEmpty = false;
    this.observer?.onMessages(messages);

    for (const message of messages) {
      if (message.kind === "snapshot") {
        this.#requestSnapshot(message.to);
        continue;
      }

      const isBeat = message.kind === "heartbeat" || message.kind === "heartbeatReply";
      if (isBeat) this.#lastHeartbeats.set(message.to, message);

      const isLong = message.kind === "append" || message.kind === "forward";
      const writers = isLong && this.#link.separatesLongFrames ? this.#longWriters : this.#writers;
      let writer = writers.get(message.to);
      if (writer === undefined) {
        writer = new FrameWriter();
        writers.set(message.to, writer);
      }

      // Send a full frame at once, and start another one for the rest of the turn.
      if (!writer.add(message)) {
        this.#send(writers, message.to, writer.finish());
        writer.add(message);
      }
    }
  }

  /** Sends the collected messages. */
  flush(): void {
    if (this.#isEmpty) return;
    this.#isEmpty = true;

    for (const writers of [this.#writers, this.#longWriters]) {
      for (const [peer, writer] of writers) {
        if (writer.count > 0) this.#send(writers, peer, writer.finish());
      }
    }
  }

  #send(writers: Writers, peer: MemberId, frame: Uint8Array): void {
    this.#link.send(peer, frame, writers === this.#longWriters);
  }
}

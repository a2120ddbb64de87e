// Injects partitions and delays into the frames that a member sends over another link.

import type { MemberId } from "../../base/brand.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import type { LinkConditions } from "../../protocol/linkConditions.ts";
import { frameOverheadBytes } from "./port.ts";
import { SlowLink } from "./slowLink.ts";

/** No frame is accepted while more than this is delayed for one peer. */
export const delayedBytesMax = 16 * 1_048_576;
const delayedBulkBytesMax = delayedBytesMax / 2;

interface Delay {
  readonly link: SlowLink;
  bytes: number;
}

export class FaultyLink implements PeerLink {
  onFrame: PeerLink["onFrame"];
  readonly separatesLongFrames: boolean;

  readonly #link: PeerLink;
  readonly #delays = new Map<bigint, Delay>();
  #muted: ReadonlySet<MemberId> = new Set();
  /** Bulk frames that were accepted, but dropped after their delay. */
  #lostBulkFrames = 0;

  /** Takes over `link`: sets its `onFrame` and closes it. */
  constructor(link: PeerLink) {
    this.#link = link;
    this.separatesLongFrames = link.separatesLongFrames === true;
    link.onFrame = (from, frame) => this.onFrame?.(from, frame);
  }

  /** Drops frames to these peers, and to no others, from now on. */
  mute(peers: ReadonlySet<MemberId>): void {
    this.#muted = peers;
  }

  isMuted(peer: MemberId): boolean {
    return this.#muted.has(peer);
  }

  /** Delays frames to these peers, and to no others, from now on. */
  slow(peers: ReadonlyMap<bigint, LinkConditions>): void {
    for (const [peer, { link }] of this.#delays) {
      if (JSON.stringify(link.conditions) === JSON.stringify(peers.get(peer))) continue;
      this.#delays.delete(peer);
      link.flush();
    }

    for (const [peer, conditions] of peers) {
      if (!this.#delays.has(peer)) {
        this.#delays.set(peer, { link: new SlowLink(conditions), bytes: 0 });
      }
    }
  }

  send(to: MemberId, frame: Uint8Array, isLong = false): boolean {
    if (this.#muted.has(to)) return false;
    const delay = this.#delays.get(to);
    if (delay === undefined) return this.#link.send(to, frame, isLong);
    if (delay.bytes > delayedBytesMax || !this.connected(to)) return false;

    sendLater(delay, frame, (copy) => this.#link.send(to, copy, isLong));
    return true;
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    if (this.#muted.has(to)) return false;
    const delay = this.#delays.get(to);
    if (delay === undefined) return this.#link.sendBulk(to, frame);
    if (delay.bytes > delayedBulkBytesMax || !this.connected(to)) return false;

    // Send it as a long frame, which uses the same connection. The lower backlog limit of bulk
    // frames would drop some if many become due at once.
    sendLater(delay, frame, (copy) => {
      if (!this.#link.send(to, copy, true)) this.#lostBulkFrames++;
    });
    return true;
  }

  /** A lost frame counts as a new connection, so that the sender repeats it. */
  bulkConnection(peer: MemberId): number | undefined {
    const number = this.#link.bulkConnection?.(peer);
    return number === undefined ? undefined : number + this.#lostBulkFrames;
  }

  receivedLongBytes(peer: MemberId): number {
    return this.#link.receivedLongBytes?.(peer) ?? 0;
  }

  connected(peer: MemberId): boolean {
    return this.#link.connected(peer);
  }

  close(): void {
    this.#link.close();
    this.slow(new Map());
  }
}

function sendLater(delay: Delay, frame: Uint8Array, send: (copy: Uint8Array) => void): void {
  const copy = copyBytes(frame);
  const costBytes = copy.length + frameOverheadBytes;
  delay.bytes += costBytes;
  delay.link.send(copy.length, () => {
    delay.bytes -= costBytes;
    send(copy);
  });
}

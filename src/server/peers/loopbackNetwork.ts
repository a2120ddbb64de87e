// WebSockets on the loopback interface between the members of one process.
//
// Each start of a member has a free port and a random key, which the main thread passes to the
// other members. Neither is stored, so the data does not depend on the transport. A handshake must
// contain the key of its receiver: IDs would not exclude a copy of the data directory, or another
// user of the host, who could then bypass TLS and authentication.

import { randomBytes } from "node:crypto";
import type { MemberId } from "../../base/brand.ts";
import type { Log } from "../../base/ports.ts";
import { systemClock, systemRandom } from "../../base/system.ts";
import type { MemberEvent } from "../../member/events.ts";
import { RelayLink } from "../../member/peer/relay.ts";
import { FaultyLink } from "./faultyLink.ts";
import { listenForPeers, type PeerListener } from "./peerListener.ts";
import { SocketLink, type SocketLinkOptions } from "./socket.ts";

const host = "127.0.0.1";

export interface LoopbackAddress {
  readonly url: string;
  readonly key: string;
}

export interface LoopbackOptions extends Pick<SocketLinkOptions, "limits" | "budgetBytes"> {
  readonly clusterId: bigint;
  readonly id: MemberId;
  readonly electionTicks: number;
  readonly log: Log;
  readonly onEvent: (event: MemberEvent) => void;
}

export class LoopbackNetwork {
  /** This link only measures the routes, since relaying would bypass an injected partition. */
  readonly link: RelayLink;
  readonly faults: FaultyLink;

  readonly #sockets: SocketLink;
  readonly #onEvent: LoopbackOptions["onEvent"];
  readonly #key = randomBytes(16).toString("hex");
  readonly #peerKeys = new Map<MemberId, string>();
  #listener: PeerListener | undefined;
  #isClosed = false;

  constructor({ clusterId, id, electionTicks, log, onEvent, ...bounds }: LoopbackOptions) {
    this.#onEvent = onEvent;
    this.#sockets = new SocketLink({
      ...bounds,
      self: { clusterId, id, keys: { own: this.#key, ofPeers: this.#peerKeys } },
      random: systemRandom,
      // Dials fail whenever a thread starts or ends, which the main thread reports.
      log: { ...log, warn: log.info },
    });

    this.faults = new FaultyLink(this.#sockets);
    this.link = new RelayLink(this.faults, {
      self: id,
      clock: systemClock,
      log,
      timeoutTicks: electionTicks,
      logId: 0,
      accepts: () => false,
    });

    this.#sockets.onConnected = (peer) => onEvent({ kind: "peerConnected", peer });
    this.#sockets.onDisconnected = (peer) => {
      this.link.onDisconnected(peer);
      onEvent({ kind: "peerDisconnected", peer });
    };
  }

  async listen(): Promise<LoopbackAddress> {
    this.#listener = await listenForPeers(this.#sockets, { host, port: 0 });
    if (this.#isClosed) await this.#listener.close();
    return { url: `ws://${host}:${this.#listener.port}`, key: this.#key };
  }

  /**
   * @param address undefined if the peer's thread has ended. Its port may then belong to anyone.
   */
  setPeer(peer: MemberId, address: LoopbackAddress | undefined): void {
    if (address === undefined) {
      this.#peerKeys.delete(peer);
      this.#sockets.removePeer(peer);
      // Nothing crosses an injected partition, not even an exit notification.
      if (!this.faults.isMuted(peer)) this.#onEvent({ kind: "peerExited", peer });
    } else {
      this.#peerKeys.set(peer, address.key);
      this.#sockets.setPeer(peer, address.url);
    }

    this.link.setPeers([...this.#peerKeys.keys()]);
  }

  tick(): void {
    this.#sockets.tick(systemClock.nowMs());
    this.link.tick();
  }

  close(): void {
    this.#isClosed = true;
    this.link.close();
    void this.#listener?.close();
  }
}

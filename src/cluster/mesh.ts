// The links between the members of one process: one for each pair, renewed after a restart.
import { MessageChannel } from "node:worker_threads";
import type { MemberId } from "../base/brand.ts";
import type { Transport } from "../base/transport.ts";
import type { Supervisor } from "./supervisor.ts";

export type MeshMember = Pick<Supervisor, "id" | "peerAddress" | "post">;

export class Mesh {
  readonly #transport: Transport;
  readonly #members = new Map<MemberId, MeshMember>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Connects a member that has just started with all others, in place of its earlier links. */
  connect(started: MeshMember): void {
    this.#members.delete(started.id);
    for (const other of this.#members.values()) {
      if (this.#transport === "ws") {
        other.post({ kind: "peerAddress", peer: started.id, address: started.peerAddress });
        started.post({ kind: "peerAddress", peer: other.id, address: other.peerAddress });
      } else {
        const { port1, port2 } = new MessageChannel();
        started.post({ kind: "peer", peer: other.id, port: port1 });
        other.post({ kind: "peer", peer: started.id, port: port2 });
      }
    }
    this.#members.set(started.id, started);
  }

  /** Stops the others from dialling a member that is down. Ports were closed with its thread. */
  remove(member: MemberId): void {
    if (!this.#members.delete(member) || this.#transport !== "ws") return;
    for (const other of this.#members.values()) {
      other.post({ kind: "peerAddress", peer: member, address: undefined });
    }
  }
}

// WebSockets between the members of one process: passes each member's address to the others.
import type { MemberId } from "../base/brand.ts";
import type { Supervisor } from "./supervisor.ts";

export class SocketMesh {
  readonly #supervisorOf: (member: MemberId) => Supervisor;
  readonly #members = new Map<MemberId, Supervisor>();

  constructor(supervisorOf: (member: MemberId) => Supervisor) {
    this.#supervisorOf = supervisorOf;
  }

  /** Exchanges the addresses of a member that has just started and of all others. */
  connect(member: MemberId): void {
    const started = this.#supervisorOf(member);
    this.#members.delete(member);
    for (const other of this.#members.values()) {
      other.post({ kind: "peerAddress", peer: member, address: started.peerAddress });
      started.post({ kind: "peerAddress", peer: other.id, address: other.peerAddress });
    }
    this.#members.set(member, started);
  }

  /** Stops the others from dialling a member that is down. */
  remove(member: MemberId): void {
    if (!this.#members.delete(member)) return;
    for (const other of this.#members.values()) {
      other.post({ kind: "peerAddress", peer: member, address: undefined });
    }
  }
}

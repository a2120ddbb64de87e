// Recognizes a handshake between a recovered cluster of `init` and the cluster that it replaces.
//
// A restore changes the cluster ID, so the two reject each other. But `init` creates the CAs for
// one cluster, and only a restore passes them on. A peer with a valid certificate and another
// cluster ID is therefore a predecessor or a successor, if one of the two began with a restore.
// With etcd's flags, unrelated clusters may share a CA, so this does not apply to them.
import type { IncomingHttpHeaders } from "node:http";
import type { MemberId } from "../../base/brand.ts";
import type { Statement } from "../../member/agreement/handshakes.ts";
import { type PeerIdentity, parseIntroduction } from "./handshake.ts";

export interface FormerClusterOptions {
  /** Whether `--drill` has restored this member. */
  readonly isDrill: boolean;
  /** Receives each statement of a member of the former cluster, or of its replacement. */
  readonly onContact: (peer: MemberId, statement: Statement) => void;
}

export class FormerCluster {
  #isDrill: boolean;
  readonly #onContact: FormerClusterOptions["onContact"];

  constructor({ isDrill, onContact }: FormerClusterOptions) {
    this.#isDrill = isDrill;
    this.#onContact = onContact;
  }

  /** A member that has joined a drill learns this from its peers. */
  get isDrill(): boolean {
    return this.#isDrill;
  }

  /** Call it only for a peer whose certificate was verified. */
  onHandshake(self: PeerIdentity, headers: IncomingHttpHeaders): void {
    const peer = parseIntroduction(headers);
    if (peer === undefined) return;
    if (peer.clusterId === self.clusterId) {
      if (peer.isDrill) this.#isDrill = true;
      return;
    }

    if (this.#isDrill || peer.isDrill) return;

    const origins = [peer.statement.origin, self.statementFor?.(peer.id).origin];
    if (origins.includes("restore")) this.#onContact(peer.id, peer.statement);
  }
}

// Clients within the process of the cluster: each has a port to every member, also to those that
// start later.
import { MessageChannel } from "node:worker_threads";
import type { MemberId } from "../base/brand.ts";
import { BatchChannel } from "../client/connection/batchChannel.ts";
import type { ClientOptions } from "../client/connection/channel.ts";
import type { ClientKind } from "../server/host/control.ts";
import { embeddedTransport } from "./embeddedPort.ts";
import type { Supervisor } from "./supervisor.ts";

export class EmbeddedClients {
  readonly #listMembers: () => readonly Supervisor[];
  readonly #kinds = new Map<BatchChannel, ClientKind>();

  /** @param listMembers until a client knows the leader, it sends its calls to the first one. */
  constructor(listMembers: () => readonly Supervisor[]) {
    this.#listMembers = listMembers;
  }

  get channels(): Iterable<BatchChannel> {
    return this.#kinds.keys();
  }

  connect(kind: ClientKind, options: ClientOptions = {}): BatchChannel {
    const client = new BatchChannel({ ...options, onClose: () => this.#kinds.delete(client) });
    this.#kinds.set(client, kind);
    for (const supervisor of this.#listMembers()) {
      const isUp = supervisor.state !== "down" && supervisor.state !== "failed";
      if (isUp) this.#join(client, kind, supervisor);
    }
    return client;
  }

  /** Connects all clients with a member that has started. */
  attach(supervisor: Supervisor): void {
    for (const [client, kind] of this.#kinds) this.#join(client, kind, supervisor);
  }

  detach(id: MemberId): void {
    for (const client of this.#kinds.keys()) client.detach(`${id}`);
  }

  close(): void {
    for (const client of [...this.#kinds.keys()]) client.close();
  }

  #join(client: BatchChannel, clientKind: ClientKind, supervisor: Supervisor): void {
    if (supervisor.isArbiter && clientKind === "guest") return;
    const { port1, port2 } = new MessageChannel();
    client.attach(`${supervisor.id}`, embeddedTransport(port1), { member: supervisor.id });
    supervisor.post({ kind: "client", port: port2, clientKind });
  }
}

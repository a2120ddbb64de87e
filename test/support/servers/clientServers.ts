// Where the typed client's own tests run: beside the members in one process, and over gRPC against
// a real etcd.

import assert from "node:assert/strict";
import { after, before, describe } from "node:test";
import type { Client } from "../../../src/client/client.ts";
import { connect } from "../../../src/client/connect.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { stableTiming } from "../timing.ts";
import { Etcd, findEtcd, noEtcdReason } from "./etcd.ts";

export interface ClientServer {
  newClient(): Client;
  /** Supports fault injection; absent for etcd. */
  readonly cluster?: Cluster;
}

const binary = findEtcd();

const servers = [
  {
    name: "Quorlet",
    skip: false,
    start: async () => {
      const cluster = await Cluster.start({ members: 3, timing: stableTiming });
      return { cluster, newClient: () => cluster.client(), close: () => cluster.close() };
    },
  },
  {
    name: "etcd",
    skip: binary === undefined && noEtcdReason,
    start: async () => {
      const etcd = await Etcd.start({ binary: binary ?? assert.fail("there is one") });
      const clients = new Set<Client>();
      const newClient = (): Client => {
        const client = connect(etcd.endpoints);
        clients.add(client);
        return client;
      };
      const close = async (): Promise<void> => {
        for (const client of clients) client.close();
        await etcd[Symbol.asyncDispose]();
      };
      return { newClient, close };
    },
  },
] as const;

/** Defines the same tests for each; `server` and its first `client` are there once a test runs. */
export function withEachServer(
  define: (parts: { readonly server: () => ClientServer; readonly client: () => Client }) => void,
): void {
  for (const { name, skip, start } of servers) {
    describe(`with ${name}`, { skip }, () => {
      let started: (ClientServer & { close(): Promise<void> }) | undefined;
      let client: Client | undefined;
      before(async () => {
        started = await start();
        client = started.newClient();
      });
      after(() => started?.close());
      define({
        server: () => started ?? assert.fail("not started"),
        client: () => client ?? assert.fail("not started"),
      });
    });
  }
}

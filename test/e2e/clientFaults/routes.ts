// The ways from a client to the members. Each client gets its own balancer or gateway, so that its
// first connection reaches the member that the fault will hit.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { freePorts } from "../../../bench/harness/ports.ts";
import { timeoutMs } from "../../support/servers/setupHost.ts";
import { startTinyproxy } from "../../support/tinyproxy.ts";
import { clusterName, type TrialSite } from "./site.ts";
import type { RouteName } from "./table.ts";

export interface Route {
  readonly endpoints: readonly string[];
  readonly httpProxy?: string;
  /** Closes the connections, and sends the next one to the first member again. */
  reset?(): void;
}

const urlAt = (host: string): string => `https://${host}:2379`;

export const routes: Record<RouteName, (site: TrialSite) => Promise<Route>> = {
  "all-endpoints": async ({ hosts }) => ({ endpoints: hosts.map(({ address }) => urlAt(address)) }),
  balancer: startBalancer,
  names: async ({ hosts }) => ({ endpoints: hosts.map(({ dnsName }) => urlAt(dnsName)) }),
  "one-name": async () => ({ endpoints: [urlAt(clusterName)] }),
  tunnels: async ({ hosts }) => ({
    endpoints: hosts.map(({ tunnelUrl }) => `tunnel+${tunnelUrl}`),
  }),
  proxy: startProxy,
  gateway: startGateway,
};

/** Like a Kubernetes Service, it rotates among all members without checking them. */
async function startBalancer({ hosts }: TrialSite): Promise<Route> {
  const sockets = new Set<Socket>();
  let connectionCount = 0;

  const server = createServer({ noDelay: true }, (client) => {
    const host = hosts[connectionCount % hosts.length]?.address ?? "";
    connectionCount++;

    const member = connect({ host, port: 2379, noDelay: true });
    for (const socket of [client, member]) {
      sockets.add(socket);
      socket.on("error", () => {});
      socket.on("close", () => {
        sockets.delete(socket);
        client.destroy();
        member.destroy();
      });
    }
    client.pipe(member).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address() as AddressInfo;
  const reset = (): void => {
    connectionCount = 0;
    for (const socket of sockets) socket.destroy();
  };
  return { endpoints: [`https://127.0.0.1:${port}`], reset };
}

async function startProxy({ hosts }: TrialSite): Promise<Route> {
  // The proxy ends with the process of the trial.
  const { url } = await startTinyproxy({ after: () => {} });
  return { endpoints: hosts.map(({ address }) => urlAt(address)), httpProxy: url };
}

async function startGateway({ hosts, outside, tlsFlags }: TrialSite): Promise<Route> {
  const address = `127.0.0.1:${await freePorts(1)}`;
  const endpoints = `--endpoints=${hosts.map(({ dnsName }) => urlAt(dnsName))}`;
  const flags = ["--follow", endpoints, `--listen-addr=${address}`, ...tlsFlags];

  const gateway = outside.spawn([...outside.executable, "gateway", "start", ...flags]);
  await gateway.line({ pattern: /ready to proxy/, timeoutMs });
  return { endpoints: [`https://${address}`] };
}

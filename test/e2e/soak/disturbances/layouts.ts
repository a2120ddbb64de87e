// The variants of the cluster, and the faults that they make possible.
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { Unavailable } from "../../../../bench/conditions/unavailable.ts";
import { buildSlowDisk, SlowDisks } from "../../../../bench/failover/slowDisk.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { DelayProxy, Link } from "../../../../bench/harness/proxy.ts";
import type { MemberHost } from "../memberHost.ts";
import { mountDisk } from "../ownDisk.ts";
import type { Layout } from "../productionCluster.ts";
import type { Trial } from "../trial.ts";

let disks: SlowDisks | undefined;

/** The disks can be slowed, if this machine supports that. */
export const standardLayout: Layout = {
  prepare({ members }) {
    const library = buildSlowDisk();
    if (library === undefined) return;
    const candidate = disks ?? new SlowDisks();
    if (disks === undefined && !candidate.supports(process.execPath, library)) return;
    disks = candidate;
    for (const member of members) {
      member.environment = candidate.environment(member.ports.peer, library);
    }
  },
};

/**
 * Delays each sync until the end of the row, in the standard layout.
 * @param pathPart delays only the files whose path contains this text.
 * @returns a function that ends the delay earlier.
 */
export function slowDisk(
  trial: Trial,
  { ports }: MemberHost,
  ms: number,
  pathPart = "",
): () => void {
  if (disks === undefined) {
    throw new Unavailable("slowing a disk requires a C compiler (cc) and Linux 5.19");
  }
  disks.setDelay(ports.peer, ms, pathPart);
  const heal = (): void => disks?.setDelay(ports.peer, 0);
  trial.atEnd(heal);
  return heal;
}

const peerLink = new Link();

/** All traffic between the members passes through proxies. */
export const proxiedPeers: Layout = {
  async prepare({ members, cleanup }) {
    for (const { ports, flags } of members) {
      const [port = 0] = await freePorts(1);
      const route = { forward: peerLink, back: peerLink };
      cleanup.use(await DelayProxy.start({ listenPort: ports.peer, port, delayMs: 0, route }));
      flags.push(`--listen-peer-urls=https://127.0.0.1:${port}`);
    }
  },
};

/** Slows each direction until the end of the row, in the layout `proxiedPeers`. */
export function slowPeerLinks(trial: Trial, delayMs: number, bytesPerSec = Infinity): void {
  Object.assign(peerLink, { delayMs, bytesPerSec });
  trial.atEnd(() => Object.assign(peerLink, { delayMs: 0, bytesPerSec: Infinity }));
}

/**
 * The arbiter has a file system of its own. It is in memory and charged to the arbiter, so its
 * limit is higher.
 */
export const separateArbiterDisk: Layout = {
  arbiterBytes: 2 ** 30,
  prepare({ members: [, , { dataDir }], cleanup }) {
    mountDisk(dataDir, ["-t", "tmpfs", "-o", "size=300m", "none"], cleanup);
  },
};

/** What the proxies of `proxiedClients` do with connections that are not for gRPC. */
export const clientProxies = {
  otherProtocols: "forward" as "forward" | "close" | "ignore",
  urls: [] as string[],
};
/** The list of protocols in the TLS handshake of a gRPC client. */
const onlyHttp2 = Buffer.from("\x00\x03\x02h2", "latin1");

/** The voters advertise the addresses of TCP proxies. */
export const proxiedClients: Layout = {
  async prepare({ voters, cleanup }) {
    Object.assign(clientProxies, { otherProtocols: "forward", urls: [] });
    for (const { ports, flags } of voters) {
      const server = createServer((client) => {
        client
          .on("error", () => {})
          .once("data", (hello: Buffer) => {
            const action = hello.includes(onlyHttp2) ? "forward" : clientProxies.otherProtocols;
            if (action === "close") client.destroy();
            if (action !== "forward") return;
            const member = connect(ports.client, "127.0.0.1").on("error", () => client.destroy());
            member.write(hello);
            client
              .on("close", () => member.destroy())
              .pipe(member)
              .pipe(client);
          });
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
      cleanup.defer(() => server.close());
      const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
      clientProxies.urls.push(url);
      flags.push(`--advertise-client-urls=${url}`);
    }
  },
};

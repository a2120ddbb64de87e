// A cluster of `init` and `join` on loopback, with its proxy and gateways.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentialNames } from "../../src/client/credentialDirectory.ts";
import { tunnelPrefix } from "../../src/net/tunnelUrl.ts";
import { Child } from "../harness/child.ts";
import { formCluster } from "../harness/formCluster.ts";
import { freePorts } from "../harness/ports.ts";
import { quorlet } from "../harness/programs.ts";
import { tempDir } from "../harness/tempDir.ts";
import type { Access } from "../load/grpcConnection.ts";
import { startCaddy, tunnelUrl } from "./caddy.ts";

const timeoutMs = 60_000;

export interface Server {
  readonly child: Child;
  /** The URL for clients. */
  readonly endpoint: string;
}

export class SecuredCluster implements AsyncDisposable {
  /** A directory with the certificate of the user root. */
  readonly credentials = join(tempDir(), "root");
  readonly members: Server[] = [];
  proxy: Child | undefined;
  readonly #children: Child[] = [];

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  /** @param hasTunnels whether peers and clients reach the members only through Caddy. */
  async start(size: number, { hasTunnels }: { readonly hasTunnels: boolean }): Promise<void> {
    const [proxyPort = 0, ...peerPorts] = await freePorts(1 + size);
    if (hasTunnels) {
      this.proxy = startCaddy(proxyPort, peerPorts);
      this.#children.push(this.proxy);
      await this.proxy.line({ pattern: /serving initial configuration/, timeoutMs });
    }

    const folder = tempDir();
    const clientPorts = await freePorts(size);
    await formCluster(peerPorts, (peerPort, command, i) => {
      const tunnel = tunnelUrl(proxyPort, peerPort);
      const name = `m${i}`;
      const child = this.#spawn([
        ...command,
        hasTunnels ? `--tunnel=${tunnel}` : "--advertise=127.0.0.1",
        `--name=${name}`,
        `--data-dir=${join(folder, name)}`,
        `--client-port=${clientPorts[i]}`,
        `--peer-port=${peerPort}`,
      ]);

      const endpoint = hasTunnels ? tunnelPrefix + tunnel : `https://127.0.0.1:${clientPorts[i]}`;
      this.members.push({ child, endpoint });
      return child;
    });

    const flags = [`--out=${this.credentials}`, `--data-dir=${join(folder, "m0")}`];
    const issuer = this.#spawn(["credentials", "root", ...flags]);
    if ((await issuer.ended({ timeoutMs })) !== "ended with 0") throw new Error(issuer.output);
  }

  async startGateway(flags: readonly string[]): Promise<Server> {
    const child = this.#spawn(["gateway", "start", "--listen-addr=127.0.0.1:0", ...flags]);
    const [, address] = await child.line({
      pattern: /ready to proxy client requests on (\S+)/,
      timeoutMs,
    });
    return { child, endpoint: `https://${address}` };
  }

  readAccess(): Access {
    const read = (name: string): string => readFileSync(join(this.credentials, name), "utf8");
    const { ca, cert, key } = credentialNames;
    return { isSecure: true, tls: { ca: read(ca), cert: read(cert), key: read(key) } };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#children.map((child) => child.kill9()));
  }

  #spawn(args: readonly string[]): Child {
    // The user's variables may describe a real cluster.
    const names = Object.keys(process.env).filter((name) => /^ETCD(CTL)?_/.test(name));
    const env = Object.fromEntries(names.map((name) => [name, undefined]));

    const child = new Child({ command: process.execPath, args: [quorlet.path, ...args], env });
    this.#children.push(child);
    return child;
  }
}

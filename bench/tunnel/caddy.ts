// Caddy as the HTTPS proxy in front of members with tunnels.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeCertificate } from "../../src/server/tls/selfSigned.ts";
import { Child } from "../harness/child.ts";
import { tempDir } from "../harness/tempDir.ts";

/** @returns undefined if Caddy is not on the PATH. */
export function findCaddyVersion(): string | undefined {
  const { error, stdout } = spawnSync("caddy", ["version"], { encoding: "utf8" });
  return error === undefined ? stdout.split(/\s/)[0] : undefined;
}

export const tunnelUrl = (proxyPort: number, peerPort: number): string =>
  `https://127.0.0.1:${proxyPort}/${peerPort}`;

/** Forwards each `tunnelUrl`. Threads and processes that start afterwards trust its certificate. */
export function startCaddy(port: number, peerPorts: readonly number[]): Child {
  const folder = tempDir();
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };

  const { cert, key } = makeCertificate(["127.0.0.1"], Date.now());
  const certFile = write("proxy.crt", cert);
  process.env.NODE_EXTRA_CA_CERTS = certFile;

  const keyFile = write("proxy.key", key);
  const routes = peerPorts.map((peer) => `reverse_proxy /${peer} 127.0.0.1:${peer}`);
  const config = `{
    admin off
    auto_https off
    servers {
      protocols h1
    }
  }
  https://127.0.0.1:${port} {
    bind 127.0.0.1
    tls "${certFile}" "${keyFile}"
    ${routes.join("\n")}
  }`;

  return new Child({
    command: "caddy",
    args: ["run", "--config", write("Caddyfile", config)],
    env: { XDG_DATA_HOME: folder, XDG_CONFIG_HOME: folder },
  });
}

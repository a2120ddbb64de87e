// Debian's tinyproxy as an outgoing HTTP proxy with a password.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";

export const noTinyproxy = spawnSync("tinyproxy", ["-v"]).status !== 0 && "needs tinyproxy";

export const proxyPassword = "s3cret-of-the-proxy";

interface Tinyproxy {
  /** With the user and password. */
  readonly url: string;
  /** Its output has a line with "CONNECT HOST:PORT" for each request. */
  readonly child: Child;
}

export async function startTinyproxy(
  t: Pick<TestContext, "after">,
  host = "127.0.0.1",
): Promise<Tinyproxy> {
  const [port] = await freePorts(1);
  const file = join(tempDir(), "tinyproxy.conf");
  const lines = [`Listen ${host}`, `Port ${port}`, `BasicAuth user ${proxyPassword}`];
  writeFileSync(file, `${[...lines, "MaxClients 200", "Timeout 600"].join("\n")}\n`);
  const child = new Child({ command: "tinyproxy", args: ["-d", "-c", file] });
  t.after(() => child.kill9());
  await child.line({ pattern: /Accepting connections/, timeoutMs: 60_000 });
  return { url: `http://user:${proxyPassword}@${host}:${port}`, child };
}

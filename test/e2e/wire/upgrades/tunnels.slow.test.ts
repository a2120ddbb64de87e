// A cluster of an earlier release is upgraded, and a member moves to a tunnel, to another, and
// back.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Child } from "../../../../bench/harness/child.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { serverEntry } from "../../../support/paths.ts";
import { buildRelease } from "../../../support/release.ts";
import {
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
} from "../../../support/servers/setupHost.ts";
import { retryTransient } from "../../../support/turns.ts";
import { WebSocketProxy } from "../../../support/webSocketProxy.ts";

const release = (await buildRelease("e78f615c")) ?? "";
const skip = release === "" && "the checkout lacks release 0.9.1";

test("a member moves to a tunnel and back once all members can dial one", { skip }, async (t) => {
  const direct = "--advertise=127.0.0.1";
  const member = async (name: string) => {
    const host = new SetupHost();
    const [client, peer] = await freePorts(2);
    t.after(() => host.kill());
    const flags = [`--name=${name}`, `--client-port=${client}`, `--peer-port=${peer}`];
    const run = (entry: string, ...args: readonly string[]): Child =>
      host.spawn([process.execPath, entry, ...args, ...flags, `--data-dir=${host.dataDir}`]);
    return { host, run, upstream: `127.0.0.1:${peer}` };
  };

  const a = await member("a");
  const b = await member("b");
  const c = await member("c");
  using proxy = await WebSocketProxy.start({ upstream: a.upstream });
  const tunnel = `--tunnel=${proxy.url}`;
  let first = await ready(a.run(release, "init", direct));
  const token = printedToken(first);
  const second = await ready(b.run(release, "join", token, direct));

  await fails(
    c.run(serverEntry, "join", token, "--tunnel=http://127.0.0.1:1"),
    /--tunnel requires Quorlet 0\.11\.0 or later on all members.*upgrade the member at https:/,
  );

  await first.stop();
  const record = (): string =>
    readFileSync(join(a.host.dataDir, "quorlet-pki/member.json"), "utf8");
  const before = record();
  await fails(a.run(serverEntry, "init", tunnel), /cannot dial a tunnel: upgrade b first/);
  assert.equal(record(), before);

  first = await ready(a.run(serverEntry, "init", direct));
  await fails(
    c.run(serverEntry, "join", token, "--tunnel=http://127.0.0.1:1"),
    /cannot use tunnels until all members run Quorlet 0\.11\.0 or later; upgrade and start b \(0\.9\.1\)/,
  );

  await second.stop();
  await ready(b.run(serverEntry, "join", direct));

  const moveTo = async (flag: string, url: string): Promise<void> => {
    await first.stop();
    first = await ready(a.run(serverEntry, "init", flag));
    await retryTransient(async () => {
      const rows = (await succeeds(b.host.quorlet(["member", "list"]))).split("\n");
      assert.equal(rows.length, 2);
      assert.ok(rows.some((row) => row.includes(`, a, ${url}, `)));
    }, `the membership has ${url}`);
    await succeeds(b.host.quorlet(["endpoint", "health", "--cluster"]));
  };

  await moveTo(tunnel, `tunnel+${proxy.url}`);
  const later = await succeeds(b.host.quorlet(["token", "create"]));
  await fails(
    c.run(release, "join", /qjt1\S+/.exec(later)?.[0] ?? "", direct),
    /uses tunnels, so its members must run Quorlet 0\.11\.0 or later/,
  );

  await moveTo(`${tunnel}/other/`, `tunnel+${proxy.url}/other`);
  await moveTo(direct, `https://${a.upstream}`);

  await fails(
    b.host.spawn([process.execPath, serverEntry, "get", "k", `--endpoints=tunnel+${proxy.url}`]),
    /HTTP status 502/,
  );
});

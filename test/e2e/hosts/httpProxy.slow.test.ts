// Hosts in network namespaces that reach each other only through tinyproxy.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot, serverEntry } from "../../support/paths.ts";
import {
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
} from "../../support/servers/setupHost.ts";
import { noTinyproxy, proxyPassword, startTinyproxy } from "../../support/tinyproxy.ts";
import { Lab, noLabReason } from "./lab.ts";

const skip = noLabReason() || noTinyproxy;

test("members, commands and the typed client work through a proxy", { skip }, async (t) => {
  await using lab = await Lab.start(3);
  const host = (number: number): SetupHost => {
    const made = new SetupHost(lab.on(number, []));
    t.after(() => made.kill());
    return made;
  };
  const one = host(1);
  const two = host(2);
  const outside = host(3);

  for (const from of [1, 2, 3]) {
    for (const to of [1, 2, 3]) await lab.cut(from, to);
  }
  const proxy = await startTinyproxy(t, lab.address(254));
  const flag = `--http-proxy=${proxy.url}`;
  const env = { HTTPS_PROXY: proxy.url };

  const children: Child[] = [];
  const seen = (child: Child): Child => {
    children.push(child);
    return child;
  };
  const command = (args: readonly string[], variables = {}): Child =>
    seen(outside.spawn([process.execPath, serverEntry, ...args], variables));
  const assertHidden = ({ pid }: Child): void =>
    assert.match(readFileSync(`/proc/${pid}/cmdline`, "utf8"), /http-proxy[ =]http:\/\/\*\*\*@/);

  const init = ["init", "--advertise", lab.address(1), "--log-level=debug", "--production"];
  const first = await ready(seen(one.quorlet([...init, "--http-proxy", proxy.url])));
  assertHidden(first);

  const joining = ["join", printedToken(first), "--advertise", lab.address(2)];
  const brief = [...joining, "--join-timeout=1s"];
  await fails(seen(two.quorlet(brief, env)), /timed out \(HTTPS_PROXY is ignored without --http-/);
  const wrong = flag.replace("user:", "other:");
  await fails(
    seen(two.quorlet([...joining, wrong])),
    /cannot join: .*proxy rejected the user and password/,
  );

  const second = await ready(seen(two.quorlet([...joining, "--http-proxy=env"], env)));

  // A restart and the commands on a member's host use the stored flag.
  await second.stop();
  await ready(seen(two.quorlet(["serve"], env)));
  await succeeds(seen(one.quorlet(["put", "key", "value"])));
  const health = await succeeds(seen(one.quorlet(["endpoint", "health", "--cluster"])));
  assert.equal(health.match(/is healthy/g)?.length, 2, health);

  const directory = tempDir();
  await succeeds(seen(one.quorlet(["credentials", "root", "--out", directory])));
  const access = ["--credentials", directory];
  await fails(command(["get", "key", ...access, "--command-timeout=1s"], env), /HTTPS_PROXY is/);
  const asEtcdctl = ["ctl", "get", "key", `--endpoints=https://${lab.address(1)}:2379`];
  await fails(
    command([...asEtcdctl, "--command-timeout=1s"], env),
    /HTTPS_PROXY is ignored.*\nError: context deadline exceeded$/m,
  );

  await succeeds(command(["credentials", "renew", directory, flag]));
  await succeeds(command(["credentials", "list", ...access, flag]));

  const doctor = command(["doctor", ...access, "-w=json"], { ETCDCTL_HTTP_PROXY: proxy.url });
  await doctor.ended({ timeoutMs: 60_000 });
  assert.equal(doctor.output.match(/"state": ?"direct"/g)?.length, 2, doctor.output);

  const watch = command(["watch", "key", "--rev=1", ...access, flag]);
  await watch.line({ pattern: /^value$/, timeoutMs: 60_000 });
  assertHidden(watch);

  const program = `
    const { connectFromDirectory } = await import(process.argv[1]);
    const client = connectFromDirectory(process.argv[2], { httpProxy: "env" });
    console.log((await client.get("key")).text());
    client.close();`;
  const library = join(projectRoot, ".build/bundle/client.js");
  const node = [process.execPath, "--input-type=module", "-e", program, library, directory];
  assert.match(await succeeds(seen(outside.spawn(node, env))), /^value$/m);

  assert.ok(proxy.child.output.includes(`CONNECT ${lab.address(1)}:2380`));
  for (const { output } of children) assert.ok(!output.includes(proxyPassword), output);
});

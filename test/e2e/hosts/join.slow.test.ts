// Runs the commands of the guide in network namespaces, with one host behind NAT.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { Child, Environment } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { formatToken, newSecret, parseToken } from "../../../src/setup/joinToken.ts";
import { findEtcdctls, noEtcdctlReason } from "../../support/clients/etcdctl.ts";
import { projectRoot } from "../../support/paths.ts";
import {
  exportedVariables,
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
} from "../../support/servers/setupHost.ts";
import { Lab, noLabReason } from "./lab.ts";

const guide = ["cluster-across-machines.md", "operations.md", "recovery.md"]
  .map((page) => readFileSync(join(projectRoot, "src/docs/guide", page), "utf8"))
  .join("\n");

const [binary] = findEtcdctls();
const skip =
  noLabReason() ||
  (binary === undefined && noEtcdctlReason) ||
  (spawnSync("nft", ["-v"]).status !== 0 && "nft is not installed");

test("the guide's commands create and maintain a secure cluster", { skip }, async (t) => {
  await using lab = await Lab.start(5);
  const host = (number: number): SetupHost => {
    const made = new SetupHost(lab.on(number, []));
    t.after(() => made.kill());
    return made;
  };
  const one = host(1);
  const two = host(2);
  const three = host(3);
  const four = host(4);
  const gateway = host(5);

  // Host 3 is connected only to the gateway, which forwards no ports to it.
  await succeeds(
    gateway.spawn([
      "sh",
      "-ec",
      `ip link add lan type veth peer name lan netns ${lab.on(3, []).at(-1)}
       ip addr add 192.168.0.1/24 dev lan; ip link set lan up
       echo 1 > /proc/sys/net/ipv4/ip_forward
       nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }'
       nft add rule ip nat out oifname eth0 masquerade`,
    ]),
  );
  await succeeds(
    three.spawn([
      "sh",
      "-ec",
      `ip link del eth0; ip addr add 192.168.0.2/24 dev lan; ip link set lan up
       ip route add default via 192.168.0.1`,
    ]),
  );

  const words: Record<string, string> = {
    host1: lab.address(1),
    host2: lab.address(2),
    host3: lab.address(5),
    host4: lab.address(4),
    "./admin": tempDir(),
  };
  const run = (on: SetupHost, line: string, values: typeof words): Child => {
    const args = line
      .trim()
      .split(/ +/)
      .slice(1)
      .map((word) => values[word] ?? words[word] ?? word);
    return on.quorlet(line.includes("--advertise") ? [...args, "--cert-ttl", "10s"] : args);
  };

  const fromGuide = (on: SetupHost, part: string, values: typeof words = {}): Child => {
    const line = guide.match(/^quorlet [^#\n]*/gm)?.find((each) => each.includes(part));
    assert.ok(line, `the guide has no command with "${part}"`);
    return run(on, line, values);
  };

  // The runbook's command, which has its own test, replaces a host under the same name.
  const replaceFirstHost = (TOKEN: string): Child =>
    run(four, "quorlet join TOKEN --advertise host4 --replace host1", { TOKEN });

  const startMs = performance.now();
  const TOKEN = printedToken(await ready(fromGuide(one, "init")));
  await Promise.all(
    [fromGuide(two, "host2", { TOKEN }), fromGuide(three, "host3", { TOKEN })].map(ready),
  );

  const variables = exportedVariables(await succeeds(fromGuide(one, "credentials")));
  const local = { ETCDCTL_ENDPOINTS: "https://127.0.0.1:2379" };
  const etcdctl = (on: SetupHost, line: string, env: Environment = local): Child =>
    on.spawn([binary?.path ?? "", ...line.split(" ")], { ...variables, ...env });
  const voters = async (): Promise<readonly string[]> => {
    const list = await succeeds(etcdctl(two, "member list"));
    return list
      .split("\n")
      .map((row) => /started, ([^,]+),.*false$/.exec(row)?.[1] ?? row)
      .sort();
  };

  await succeeds(etcdctl(four, "put greeting hello", {}));
  t.diagnostic(`three voters served etcdctl after ${Math.round(performance.now() - startMs)} ms`);
  assert.deepEqual(await voters(), [words.host1, words.host2, words.host3]);

  await t.test("a client without a certificate is rejected", async () => {
    const env = { ...local, ETCDCTL_CERT: undefined, ETCDCTL_KEY: undefined };
    await fails(etcdctl(two, "--command-timeout=1s get greeting", env), /deadline exceeded/);
  });

  let writes = 0;
  await t.test(
    "new connections can still write after the original certificates have expired",
    async () => {
      const expiries = [one, two, three].map(({ dataDir }) => {
        const pem = readFileSync(join(dataDir, "quorlet-pki/server.pem"));
        return Date.parse(new X509Certificate(pem).validTo);
      });

      for (let isLast = false; !isLast; await sleep(200)) {
        isLast = Date.now() > Math.max(...expiries) + 1000;
        for (const on of [one, two, three]) await succeeds(etcdctl(on, `put key${writes++} value`));
      }
    },
  );

  await t.test(
    "wrong, expired and revoked tokens are rejected without the first host",
    async () => {
      const expired = await succeeds(fromGuide(one, "token create", { "1h": "1s" }));
      const revoked = await succeeds(fromGuide(three, "token create"));
      await succeeds(fromGuide(one, "token revoke", { ID: revoked }));
      await Promise.all([one.kill(), sleep(1000)]);

      const unknown = formatToken({ ...parseToken(revoked), secret: newSecret() });
      for (const [state, TOKEN] of Object.entries({ expired, revoked, unknown })) {
        await fails(replaceFirstHost(TOKEN), new RegExp(`token is ${state}`));
      }
      assert.match(await succeeds(fromGuide(three, "token list")), /expired.*revoked.*valid/s);
    },
  );

  await t.test("the first host is replaced, and no write is lost", async () => {
    const TOKEN = await succeeds(fromGuide(two, "token create"));
    await ready(replaceFirstHost(TOKEN));
    const keys = await succeeds(etcdctl(four, "get key --prefix --keys-only"));
    assert.equal(keys.match(/^key/gm)?.length, writes);
    assert.deepEqual(await voters(), [words.host2, words.host4, words.host3]);
  });

  await t.test("the host behind NAT can leave the cluster", async () => {
    await succeeds(fromGuide(three, "leave"));
    await succeeds(etcdctl(two, "put greeting goodbye"));
    assert.deepEqual(await voters(), [words.host2, words.host4]);
  });
});

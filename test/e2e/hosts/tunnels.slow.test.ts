// One cluster whose hosts reach each other only through proxies, with the guide's configurations.
//
//   host 1   behind a proxy in this process, which records all messages
//   host 2   behind Caddy, which removes the path
//   host 3   behind nginx, which keeps it
//   host 4   accepts no connection, and reaches only tinyproxy on host 5
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { connect } from "../../../src/client/connect.ts";
import { joinProtocol } from "../../../src/pki/protocol.ts";
import { attemptsMax } from "../../../src/server/enrollment/attemptLimiter.ts";
import { connectFromDirectory } from "../../../src/setup/credentials/connect.ts";
import { newSecret, parseToken } from "../../../src/setup/joinToken.ts";
import { send } from "../../../src/setup/request.ts";
import { CertificateFolder, hasOpenssl } from "../../support/certificates.ts";
import { projectRoot, serverEntry } from "../../support/paths.ts";
import {
  printedToken,
  ready,
  SetupHost,
  succeeds,
  timeoutMs,
} from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";
import { WebSocketProxy } from "../../support/webSocketProxy.ts";
import { Lab, noLabReason } from "./lab.ts";

const guide = readFileSync(join(projectRoot, "src/docs/guide/networks.md"), "utf8");
const missing = ["nginx", "caddy", "tinyproxy", "nft"].find(
  (name) => spawnSync(name, ["-h"]).error,
);
const skip =
  noLabReason() || (missing && `no ${missing} on the path`) || (!hasOpenssl() && "no openssl");
const value = "a value that no proxy may see";

const configIn = (section: string, folder: CertificateFolder): string =>
  (
    new RegExp(`### ${section}.*?\`{3}\\w+\n(.*?)\`{3}`, "s").exec(guide)?.[1] ??
    assert.fail(section)
  ).replaceAll("/etc/ssl", folder.path);

test("a cluster works through nginx, Caddy and tinyproxy alone", { skip }, async (t) => {
  await using lab = await Lab.start(5);
  using folder = new CertificateFolder();
  const host = (number: number): SetupHost => {
    const made = new SetupHost(lab.on(number, []));
    t.after(() => made.kill());
    return made;
  };
  const one = host(1);
  const two = host(2);
  const three = host(3);
  const four = host(4);
  const five = host(5);
  const tester = lab.address(254);

  const filter = (on: SetupHost, hook: string, allowed: string): Promise<string> => {
    const rules = `ct state established accept; ip daddr 127.0.0.0/8 accept; ${allowed}; meta l4proto tcp reject with tcp reset`;
    const chain = `chain ${hook} { type filter hook ${hook} priority 0; ${rules}; }`;
    return succeeds(on.spawn(["nft", `table ip only { ${chain}; }`]));
  };
  await filter(one, "input", `ip saddr ${tester} tcp dport 2380 accept`);
  // Its links then all pass the recording proxy.
  await filter(one, "output", "counter");
  for (const on of [two, three]) await filter(on, "input", "tcp dport 443 accept");
  await filter(four, "input", "counter");
  await filter(four, "output", `ip daddr ${lab.address(5)} tcp dport 8888 accept`);

  const names = [tester, lab.address(2), lab.address(3)].map((address) => `IP:${address}`);
  const site = folder.issue("site", { extensions: `subjectAltName=${names}` });
  process.env.NODE_EXTRA_CA_CERTS = folder.ca.cert;
  const upstream = `${lab.address(1)}:2380`;
  using recorder = await WebSocketProxy.start({ upstream, host: tester, tls: site });

  const caddyEnv = { XDG_DATA_HOME: folder.path, XDG_CONFIG_HOME: folder.path };
  const caddyConfig = configIn("Caddy, tunnel", folder).replace("a.example.org", lab.address(2));
  const caddy = (...args: readonly string[]): Child =>
    two.spawn(["caddy", ...args, "--config", folder.write("Caddyfile", caddyConfig)], caddyEnv);
  await caddy("run").line({ pattern: /serving initial configuration/, timeoutMs });

  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path .;`,
  );
  const nginxConfig = folder.write(
    "nginx.conf",
    `daemon off; pid nginx.pid; error_log stderr notice; worker_shutdown_timeout 100ms; events {}
     http { access_log off; ${paths.join("")} ${configIn("nginx, tunnel", folder)} }`,
  );
  const nginx = three.spawn(["nginx", "-e", "stderr", "-p", folder.path, "-c", nginxConfig]);
  // Its worker would survive SIGKILL.
  await using _ = { [Symbol.asyncDispose]: () => nginx.stop() };
  await nginx.line({ pattern: /start worker process \d/, timeoutMs });

  const tinyproxy = five.spawn([
    "tinyproxy",
    "-d",
    "-c",
    folder.write("tiny.conf", "Port 8888\nListen 0.0.0.0\n"),
  ]);
  await tinyproxy.line({ pattern: /Accepting connections/, timeoutMs });

  const urls = [recorder.url, ...[2, 3].map((at) => `https://${lab.address(at)}/quorlet`)] as const;
  const shortLog = ["--snapshot-count=10", "--snapshot-catchup-entries=5"];
  const member = (on: SetupHost, ...args: readonly string[]): Promise<Child> =>
    ready(on.quorlet([...args, ...shortLog]));
  const first = await member(one, "init", `--tunnel=${urls[0]}`, "--name=one");
  const token = printedToken(first);
  const voters = await Promise.all([
    member(two, "join", token, `--tunnel=${urls[1]}`, "--name=two"),
    member(three, "join", token, `--tunnel=${urls[2]}`, "--name=three"),
  ]);

  const admin = join(tempDir(), "admin");
  await succeeds(one.quorlet(["credentials", "root", `--out=${admin}`]));
  const outside = (...args: readonly string[]): Promise<string> =>
    succeeds(
      five.spawn([
        process.execPath,
        serverEntry,
        ...args,
        `--credentials=${admin}`,
        "--command-timeout=30s",
      ]),
    );
  using client = connectFromDirectory(admin);

  const acked: string[] = [];
  const write = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const key = `key/${acked.length}`;
      await retryTransient(() => client.put(key, value), "a write succeeds");
      acked.push(key);
    }
  };

  const underLoad = async (action: () => Promise<void>): Promise<void> => {
    let isOver = false;
    const load = (async () => {
      for (; !isOver; await sleep(10)) await write(1);
    })();
    await action().finally(() => {
      isOver = true;
    });
    await load;
    await write(5);
  };

  await t.test("commands and the typed client reach each member at its URL", async () => {
    const tls = {
      caFile: `${admin}/ca.crt`,
      certFile: `${admin}/client.crt`,
      keyFile: `${admin}/client.key`,
    };

    for (const url of urls) {
      using direct = connect(url, { tls });
      await direct.put(url, value);
      assert.match(await outside("get", url, `--endpoints=${url}`), new RegExp(value));
    }

    await client.put("large", randomBytes(600_000).toString("hex"));
    // On a busy machine, doctor may find a slow disk.
    const doctor = five.spawn([process.execPath, serverEntry, "doctor", `--credentials=${admin}`]);
    await doctor.ended({ timeoutMs });
    assert.equal(
      doctor.output.match(/^(one|two|three) +(leader|follower) /gm)?.length,
      3,
      doctor.output,
    );

    assert.match(
      await outside("snapshot", "save", folder.file("saved.db"), `--endpoints=${urls[1]}`),
      /saved/i,
    );
  });

  await t.test("writes continue while the proxies are reloaded", async () => {
    await underLoad(async () => {
      for (let round = 1; round <= 2; round++) {
        await succeeds(caddy("reload", "--force"));
        process.kill(nginx.pid, "SIGHUP");
        await retryTransient(
          () => assert.equal(nginx.output.match(/worker process \d+ exited/g)?.length, round),
          "nginx closes its old connections",
        );
      }
    });

    for (const { output } of voters) assert.doesNotMatch(output, /MASK must be set/);
  });

  await t.test("the CAs are rotated under load", async () => {
    await underLoad(async () => {
      assert.match(await succeeds(two.quorlet(["ca", "rotate", "--overlap=1h"])), /accepted until/);
    });
  });

  const later = /qjt1\S+/.exec(await succeeds(three.quorlet(["token", "create"])))?.[0] ?? "";
  await t.test("the others continue when the leader is killed", async () => {
    await outside("move-leader", "one");
    await underLoad(() => first.kill9());
  });

  await t.test(
    "after wrong tokens, a host joins through tinyproxy and receives a snapshot",
    async () => {
      const target = {
        url: `tunnel+${urls[1]}`,
        rejectUnauthorized: false,
        ALPNProtocols: [joinProtocol],
      };
      const guess = (): Promise<unknown> => send(target, "join", { secret: newSecret() });
      for (let i = 0; i < attemptsMax; i++) {
        await assert.rejects(guess(), /unknown to this cluster/);
      }
      await assert.rejects(guess(), /too many join attempts/);

      await write(40);
      const proxy = `--http-proxy=http://${lab.address(5)}:8888`;
      const joined = await member(
        four,
        "join",
        later,
        `--server=${urls[1]}`,
        `--advertise=${lab.address(4)}`,
        proxy,
        "--read-replica",
      );

      assert.match(joined.output, /receiving a snapshot/);
      assert.match(tinyproxy.output, new RegExp(`CONNECT ${lab.address(2)}:443`));
      const keys = await succeeds(four.quorlet(["get", "key/", "--prefix", "--keys-only"]));
      assert.deepEqual(keys.split(/\s+/).filter(Boolean), acked.toSorted());
    },
  );

  await t.test("the recording proxy has seen no value and no token", () => {
    const seen = Buffer.concat(recorder.seen);
    assert.ok(seen.length > 1_200_000, "it has carried the large value");
    for (const secret of [value, "key/1", parseToken(token).secret, "PRIVATE KEY", "x-quorlet"]) {
      assert.ok(!seen.includes(secret), secret);
    }
  });
});

// The image's health check and warnings, with real processes and the image's variables.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { noProc } from "../../support/needs.ts";
import { projectRoot, serverEntry } from "../../support/paths.ts";

const skip = noProc || (!existsSync("/usr/bin/perl") && "needs Perl");
const timeoutMs = 60_000;
const folder = tempDir();

class Container {
  readonly directory = mkdtempSync(join(folder, "c"));
  readonly #t: TestContext;
  readonly #env = {
    QUORLET_IMAGE: "1",
    QUORLET_HEALTH_DIR: join(this.directory, "shm"),
    ETCD_DATA_DIR: "/var/lib/quorlet",
  };

  constructor(t: TestContext) {
    this.#t = t;
    mkdirSync(this.#env.QUORLET_HEALTH_DIR);
    writeFileSync(join(this.directory, "quorlet"), '#!/bin/sh\necho "ran $1"; exit 1', {
      mode: 0o755,
    });
  }

  get sockets(): readonly string[] {
    return readdirSync(this.#env.QUORLET_HEALTH_DIR);
  }

  async run(args: readonly string[], pattern = /^ready /, name = "data"): Promise<Child> {
    const line = [serverEntry, ...args, `--data-dir=${join(this.directory, name)}`];
    const child = new Child({ command: process.execPath, args: line, env: this.#env });
    this.#t.after(() => child.kill9());
    await child.line({ pattern, timeoutMs });
    return child;
  }

  /** @returns "healthy", or the output of the failed check. */
  check(): Promise<string> {
    const env = { ...this.#env, PATH: this.directory };
    return new Promise((resolve) =>
      execFile(join(projectRoot, ".deploy/healthcheck"), { env }, (error, stdout) =>
        resolve(error ? stdout : "healthy"),
      ),
    );
  }

  /** A quorum read can time out on a busy machine. */
  async until(wanted: RegExp): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    for (let found = await this.check(); !wanted.test(found); found = await this.check()) {
      assert.ok(performance.now() < endMs, `the check reports ${found}`);
      await sleep(50);
    }
  }
}

async function newMember(scheme = "http") {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = [
    ...["listen", "advertise"].map((flag) => `--${flag}-client-urls=${scheme}://${client}`),
    ...["listen", "initial-advertise"].map((flag) => `--${flag}-peer-urls=http://${peer}`),
  ];
  return { flags, client: `${client}`, peerUrl: `http://${peer}` };
}

async function post(endpoint: string, path: string, body: object): Promise<void> {
  const client = new GatewayClient(endpoint);
  const { text } = await client.post(`/v3/${path}`, body).finally(() => client.close());
  assert.match(text, /"header"/);
}

test("the check follows a member through a hang, a crash and an alarm", { skip }, async (t) => {
  const container = new Container(t);
  assert.equal(await container.check(), "ran probe\n");

  const { flags, client } = await newMember();
  const first = await container.run([...flags, "--host-whitelist=example.org"]);
  assert.doesNotMatch(first.output, /ETCD_DATA_DIR|only on localhost/);
  await container.until(/^healthy$/);

  process.kill(first.pid, "SIGSTOP");
  assert.match(await container.check(), /has not responded/);

  await first.kill9();
  assert.match(await container.check(), /is not listening/);

  const second = await container.run(flags);
  await container.until(/^healthy$/);

  await post(client, "maintenance/alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: "1" });
  await container.until(/^healthy$/);

  await post(client, "maintenance/alarm", { action: "ACTIVATE", alarm: "CORRUPT", memberID: "1" });
  assert.match(await container.check(), /ALARM CORRUPT/);

  await second.stop();
  assert.equal(container.sockets.length, 1, "only the killed process has left its socket");
});

test("the check needs no client certificate", { skip }, async (t) => {
  const container = new Container(t);
  const [client, peer] = await freePorts(2);
  const ports = [`--client-port=${client}`, `--peer-port=${peer}`];
  const member = await container.run(["init", "--advertise=127.0.0.1", ...ports]);
  assert.doesNotMatch(member.output, /ETCD_DATA_DIR|only on localhost/);
  await container.until(/^healthy$/);
});

test("a learner is unhealthy, and so is a member without a quorum", { skip }, async (t) => {
  const voter = new Container(t);
  const learner = new Container(t);
  const a = await newMember();
  const b = await newMember();
  const absent = await newMember();

  await voter.run(["--name=a", ...a.flags]);
  await post(a.client, "cluster/member/add", { peerURLs: [b.peerUrl], isLearner: true });
  const cluster = `--initial-cluster=a=${a.peerUrl},b=${b.peerUrl}`;
  await learner.run(["--name=b", ...b.flags, cluster, "--initial-cluster-state=existing"]);
  await learner.until(/not supported for learner/);

  const alone = new Container(t);
  const c = await newMember();
  const pair = `--initial-cluster=c=${c.peerUrl},d=${absent.peerUrl}`;
  await alone.run(["--name=c", ...c.flags, pair], /Waiting for a leader/);
  assert.match(await alone.check(), /WAITING: .*waiting for d/);

  // A second member in the container does not hide the first.
  await alone.run((await newMember()).flags, /^ready /, "second");
  assert.match(await alone.check(), /WAITING: .*waiting for d/);
});

test("quorlet dev is checked on any port, and names --host", { skip }, async (t) => {
  const container = new Container(t);
  const flags = ["--members=1", "--client-ports=0", "--host-whitelist=example.org"];
  const dev = await container.run(["dev", ...flags]);
  assert.match(dev.output, /only on localhost.*--host 0\.0\.0\.0/);
  await container.until(/^healthy$/);
});

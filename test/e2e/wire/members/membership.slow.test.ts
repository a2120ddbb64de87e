// Changes of membership through the stock client, beside a real etcd, and processes that come and
// go.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { suite, test } from "node:test";
import { setTimeout as wait } from "node:timers/promises";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import {
  type EtcdctlBinary,
  etcdctl,
  findEtcdctls,
  noEtcdctlReason,
} from "../../../support/clients/etcdctl.ts";
import { KvClient } from "../../../support/clients/kvClient.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { onEngines } from "../../../support/servers/onEngines.ts";
import { retryTransient } from "../../../support/turns.ts";

const waitMsMax = 60_000;
const thinkMs = 5;
const newest = findEtcdctls()
  .toSorted((a, b) => a.version.localeCompare(b.version))
  .at(-1);
const isModern = newest !== undefined && newest.version >= "3.5";

interface CommandResult {
  readonly ok: boolean;
  /** Ids and URLs are named by kind: those of two clusters differ. */
  readonly text: string;
}

interface PlannedMember {
  readonly name: string;
  readonly peerUrl: string;
  /** Resolves when it serves. */
  run(): Promise<unknown>;
}

/** One cluster under the client's hand. */
class Subject {
  readonly #binary: EtcdctlBinary;
  readonly endpoints: readonly string[];
  /** A member to add, and how to start it. */
  readonly plan: () => Promise<PlannedMember>;

  constructor(
    binary: EtcdctlBinary,
    endpoints: readonly string[],
    plan: () => Promise<PlannedMember> = () => Promise.reject(new Error("nobody joins")),
  ) {
    this.#binary = binary;
    this.endpoints = endpoints;
    this.plan = plan;
  }

  /** etcdctl picks any endpoint, so every member must have applied the previous command. */
  async #catchUp(): Promise<void> {
    for (const endpoint of this.endpoints) {
      const client = new KvClient(endpoint);
      await retryTransient(() => client.revision(), `${endpoint} catches up`).finally(() =>
        client.close(),
      );
    }
  }

  async ctl(...args: readonly string[]): Promise<CommandResult> {
    await this.#catchUp();
    const { code, stdout, stderr } = await etcdctl({
      binary: this.#binary,
      endpoints: this.endpoints,
      args,
    });
    const error = /^Error: (.*)$/m.exec(stderr)?.[1] ?? "";
    return { ok: code === 0, text: anonymous(code === 0 ? stdout : error) };
  }

  /** Says it again while the cluster has not been connected for long enough. */
  async ctlWhenHealthy(...args: readonly string[]): Promise<CommandResult> {
    const endMs = performance.now() + waitMsMax;
    for (;;) {
      const printed = await this.ctl(...args);
      if (!/unhealthy cluster/.test(printed.text) || performance.now() > endMs) return printed;
    }
  }

  async members(): Promise<readonly { id: string; name: string; learner: boolean }[]> {
    await this.#catchUp();
    const { stdout } = await etcdctl({
      binary: this.#binary,
      endpoints: this.endpoints,
      args: ["member", "list"],
    });
    return stdout
      .trim()
      .split("\n")
      .map((line) => line.split(", "))
      .map(([id = "", , name = "", , , learner]) => ({ id, name, learner: learner === "true" }));
  }

  /** The endpoint of the leader, its id and another's. */
  async leader(): Promise<{ endpoint: string; id: string; other: string }> {
    await this.#catchUp();
    const args = ["endpoint", "status", "-w", "simple"];
    const { stdout } = await etcdctl({
      binary: this.#binary,
      endpoints: this.endpoints,
      args,
    });
    const rows = stdout
      .trim()
      .split("\n")
      .map((line) => line.split(", "));
    const found = rows.find((row) => row[4] === "true");
    const other = rows.find((row) => row[4] === "false");
    assert.ok(found && other, stdout);
    return { endpoint: found[0] ?? "", id: found[1] ?? "", other: other[1] ?? "" };
  }
}

const anonymous = (text: string): string =>
  text
    .replace(/(https?|ws):\/\/[\w.]+:\d+/g, "URL")
    // The client pads ids to 16 places.
    .replace(/ +[0-9a-f]{12,16}\b/g, " ID")
    .replace(/\b[0-9a-f]{12,16}\b/g, "ID")
    .replace(/(\w+=URL,?)+/g, "LIST");

/** The client's output for each step. Both clusters get the same commands. */
async function play(subject: Subject): Promise<Readonly<Record<string, CommandResult>>> {
  const output: Record<string, CommandResult> = {};
  const taken = "http://127.0.0.1:39091";
  const [first] = await subject.members();
  assert.ok(first);

  output["add a bad URL"] = await subject.ctl("member", "add", "x", "--peer-urls=http://nowhere");
  output["add a path"] = await subject.ctl("member", "add", "x", "--peer-urls=http://a:1/b");
  output["remove a stranger"] = await subject.ctl("member", "remove", "abcdef");
  output["update a stranger"] = await subject.ctl(
    "member",
    "update",
    "abcdef",
    `--peer-urls=${taken}`,
  );
  output["promote a voter"] = await subject.ctl("member", "promote", first.id);

  const add = ["member", "add", "l1", `--peer-urls=${taken}`];
  output["add a learner"] = await subject.ctlWhenHealthy(...add, "--learner");
  // With another beside it: the same URLs within the same second would have the same id.
  output["its URL again"] = await subject.ctlWhenHealthy(
    "member",
    "add",
    "l1",
    `--peer-urls=${taken},http://127.0.0.1:39094`,
  );
  output["a second learner"] = await subject.ctlWhenHealthy(
    "member",
    "add",
    "l2",
    "--peer-urls=http://127.0.0.1:39092",
    "--learner",
  );

  const learner = (await subject.members()).find((member) => member.learner);
  assert.ok(learner);
  output["promote too early"] = await subject.ctl("member", "promote", learner.id);
  output["move it"] = await subject.ctl(
    "member",
    "update",
    learner.id,
    "--peer-urls=http://127.0.0.1:39093",
  );
  output["move another to its place"] = await subject.ctl(
    "member",
    "update",
    first.id,
    "--peer-urls=http://127.0.0.1:39093",
  );

  output["remove it"] = await subject.ctl("member", "remove", learner.id);
  output["remove it again"] = await subject.ctl("member", "remove", learner.id);

  await promoteOne(subject, output);
  const leader = await subject.leader();
  output["lead to a stranger"] = await subject.ctl("move-leader", "abcdef");
  output["lead to itself"] = await subject.ctl("move-leader", leader.id);
  output["lead to another"] = await subject.ctl("move-leader", leader.other);

  output["the list"] = await subject.ctl("member", "list");
  for (const args of [
    ["member", "list"],
    ["endpoint", "status", "--cluster"],
  ]) {
    for (const form of ["table", "json"]) {
      const { ok, text } = await subject.ctl(...args, "-w", form);
      output[`${args.join(" ")} as ${form}`] = {
        ok,
        text: form === "table" ? cells(text) : shape(text),
      };
    }
  }
  return output;
}

/** A learner that comes, catches up and becomes a voter. */
async function promoteOne(subject: Subject, output: Record<string, CommandResult>): Promise<void> {
  const planned = await subject.plan();
  const add = ["member", "add", planned.name, `--peer-urls=${planned.peerUrl}`, "--learner"];
  output["add one that comes"] = await subject.ctlWhenHealthy(...add);
  await planned.run();

  const id = (await subject.members()).find((member) => member.learner)?.id ?? "";
  const endMs = performance.now() + waitMsMax;
  let printed = await subject.ctl("member", "promote", id);
  while (/in sync with leader/.test(printed.text) && performance.now() < endMs) {
    printed = await subject.ctl("member", "promote", id);
  }
  output["promote one that caught up"] = printed;
  output["promote it again"] = await subject.ctl("member", "promote", id);
}

/** Heads as they are; of every row what does not depend on the moment, in order of that. */
function cells(table: string): string {
  const rows = table
    .split("\n")
    .filter((line) => /^[|│]/.test(line))
    .map((line) => line.split(/[|│]/).map((cell) => cell.trim().replace(/^m\d$/, "NAME")));
  const [head = [], ...rest] = rows.map((row) =>
    row.map((cell) => cell.replace(/^\d+(\.\d+)?( [kM]?B)?$/, "N")).join(" | "),
  );
  assert.ok(rest.length > 2, table);
  return [head, ...rest.sort()].join("\n");
}

/** Names and kinds of everything; numbers and texts differ from cluster to cluster. */
function shape(json: string): string {
  const texts = new Set<string>();
  const walk = (value: unknown, path: string): void => {
    if (typeof value === "object" && value !== null) {
      for (const [key, inner] of Object.entries(value)) {
        walk(inner, Array.isArray(value) ? `${path}[]` : `${path}.${key}`);
      }
    } else {
      texts.add(`${path}: ${path.endsWith("ersion") ? value : typeof value}`);
    }
  };
  walk(JSON.parse(json), "");
  return [...texts].sort().join("\n");
}

suite("membership changes with etcdctl", { skip: !isModern && noEtcdctlReason }, () => {
  const binary = findEtcd();
  test("member commands print the same output as with etcd", {
    skip: !binary && noEtcdReason,
  }, async () => {
    assert.ok(binary && newest);
    await using etcd = await Etcd.start({ binary, members: 3 });
    await using ours = await ProcessCluster.start({ member: onEngines() });

    const [want, got] = await Promise.all([
      play(new Subject(newest, etcd.endpoints, () => etcd.plan())),
      play(new Subject(newest, ours.endpoints, () => ours.plan())),
    ]);

    for (const [step, printed] of Object.entries(want)) {
      if (step === "the list") continue;
      assert.ok(
        !/^(member list|endpoint status)/.test(step) || printed.ok,
        `${step}: ${printed.text}`,
      );
      assert.deepEqual(got[step], printed, step);
    }
    assert.equal(
      got["the list"]?.text.split("\n").length,
      want["the list"]?.text.split("\n").length,
    );
  });

  test("a cluster grows from three to five members and shrinks without losing acknowledged writes", async () => {
    assert.ok(newest);
    await using cluster = await ProcessCluster.start({ member: onEngines() });
    const subject = new Subject(newest, [cluster.member("m1").endpoint]);
    const load = new Load(cluster.member("m1").endpoint);
    const idOf = async (name: string): Promise<string> =>
      (await subject.members()).find((member) => member.name === name)?.id ?? "";

    for (let i = 0; i < 2; i++) {
      const { name, peerUrl } = await cluster.plan();
      const printed = await subject.ctlWhenHealthy("member", "add", name, `--peer-urls=${peerUrl}`);
      assert.ok(printed.ok, printed.text);
      await cluster.member(name).run();
    }

    for (const name of ["m2", "m3"]) {
      const printed = await subject.ctlWhenHealthy("member", "remove", await idOf(name));
      assert.ok(printed.ok, printed.text);
      const { child } = cluster.member(name);
      await child.line({ pattern: /is no longer in the cluster/, timeoutMs: waitMsMax });
    }

    const acked = await load.end();
    assert.ok(acked.size > 0, "it wrote meanwhile");
    const reader = new KvClient(cluster.member("m5").endpoint);
    const found = new Map((await reader.all()).map(({ key, value }) => [key, value]));
    for (const [key, value] of acked) assert.equal(found.get(key), value, key);
    reader.close();

    const names = (await subject.members()).map(({ name }) => name).sort();
    assert.deepEqual(names, ["m1", "m4", "m5"]);

    // A removed member that restarts learns of its removal from any peer.
    const again = cluster.member("m2").launch();
    await again.line({ pattern: /m2 was removed from the cluster/, timeoutMs: waitMsMax });
  });

  test("a voter that lost its directory does not come back under its old id", async () => {
    await using cluster = await ProcessCluster.start({ member: onEngines() });
    // From when it has made its log known, another one is noticed.
    assert.ok(newest);
    const subject = new Subject(newest, [cluster.member("m1").endpoint]);
    const endMs = performance.now() + waitMsMax;
    const isKnown = async (): Promise<boolean> =>
      ((await subject.ctl("member", "list")).text.match(/URL/g) ?? []).length === 6;
    while (!(await isKnown())) assert.ok(performance.now() < endMs, "all make themselves known");

    await cluster.member("m2").child.kill9();
    rmSync(cluster.member("m2").dataDir, { recursive: true });
    const wiped = cluster.member("m2").launch();
    await wiped.line({ pattern: /remove this member from the cluster/, timeoutMs: waitMsMax });

    const client = new KvClient(cluster.member("m1").endpoint);
    await client.put("others", "go on");
    client.close();
  });
});

/** Writes new keys, one at a time, until it is stopped. */
class Load {
  readonly #acked = new Map<string, string>();
  readonly #done: Promise<void>;
  #ending = false;

  constructor(endpoint: string) {
    this.#done = this.#run(endpoint);
  }

  /** @returns what was acknowledged. */
  async end(): Promise<ReadonlyMap<string, string>> {
    this.#ending = true;
    await this.#done;
    return this.#acked;
  }

  async #run(endpoint: string): Promise<void> {
    const client = new KvClient(endpoint);
    for (let i = 0; !this.#ending; i++) {
      const key = `load${i}`;
      const value = `${i}`;
      try {
        await client.put(key, value);
        this.#acked.set(key, value);
      } catch {
        // A leader change may lose the response to a write.
      }
      // The processes that come and go need the processor as well.
      await wait(thinkMs);
    }
    client.close();
  }
}

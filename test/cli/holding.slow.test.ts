// How lock stops its command at a signal, and which leaders elect prints.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { findProcess, listProcesses } from "../../src/cli/io/processList.ts";
import { Cluster } from "../../src/quorlet.ts";
import { noProc } from "../support/needs.ts";
import { serverEntry } from "../support/paths.ts";
import { ownCtl } from "./testEnvironment.ts";

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());
const client = cluster.client();
const where = [`--endpoints=${cluster.endpoints}`, "--command-timeout=60s"];

/** After a signal, it works for a while, and then reports its signals and the keys of its lock. */
const job = join(tempDir(), "job.mjs");
writeFileSync(
  job,
  `const received = [];
  async function report() {
    const body = JSON.stringify({ key: btoa(process.argv[2]) });
    const response = await fetch("http://${cluster.endpoints[0]}/v3/kv/range", { method: "POST", body });
    const { count = 0 } = await response.json();
    console.log(received.join(), count > 0 ? "held" : "released");
    process.exit();
  }
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => {
      if (received.push(signal) === 1) setTimeout(report, 1_000);
    });
  }
  process.on("SIGUSR1", () => {});
  setTimeout(() => process.exit(), 60_000);
  console.log("ready");`,
);
const runJob = `"${process.execPath}" "${job}" "$ETCD_LOCK_KEY"`;

/** A sender gets the PID of the lock command, which leads a process group. */
const senders = {
  "lock alone": (pid: number, signal: string) => process.kill(pid, signal),
  "the group": (pid: number, signal: string) => process.kill(-pid, signal),
  "lock and then the group": (pid: number, signal: string) => {
    process.kill(pid, signal);
    process.kill(-pid, signal);
  },
  "lock alone, after SIGUSR1 to the group": (pid: number, signal: string) => {
    process.kill(-pid, "SIGUSR1");
    process.kill(pid, signal);
  },
  "every process": (pid: number, signal: string) => {
    const all = listProcesses();
    const tree = new Set([pid]);
    for (const parent of tree) {
      for (const child of all.filter(({ parentPid }) => parentPid === parent)) tree.add(child.pid);
    }
    for (const one of tree) process.kill(one, signal);
  },
};

interface Stop {
  readonly what: string;
  readonly script: string;
  readonly to: keyof typeof senders;
  readonly signal?: string;
}

const stops: readonly Stop[] = [
  { what: "a job", script: `exec ${runJob}`, to: "lock alone" },
  { what: "a job", script: `exec ${runJob}`, to: "lock alone", signal: "SIGINT" },
  { what: "a job", script: `exec ${runJob}`, to: "lock alone", signal: "SIGHUP" },
  { what: "a job", script: `exec ${runJob}`, to: "lock and then the group" },
  { what: "a job", script: `exec ${runJob}`, to: "lock alone, after SIGUSR1 to the group" },
  { what: "a job in its own session", script: `exec setsid ${runJob}`, to: "the group" },
  { what: "a job in its own session", script: `exec setsid ${runJob}`, to: "every process" },
  { what: "a job behind a shell", script: `${runJob}; :`, to: "the group" },
  { what: "a job behind a shell", script: `${runJob}; :`, to: "the group", signal: "SIGHUP" },
  { what: "a job behind two shells", script: `(${runJob}; :); :`, to: "lock alone" },
  { what: "a job in its own group", script: `set -m; ${runJob} & wait`, to: "the group" },
  { what: "a job without variables", script: `env -i ${runJob}; :`, to: "lock alone" },
  {
    what: "a job whose shell passes the signal on",
    script: `trap 'kill $!; exit' TERM; ${runJob} & wait`,
    to: "lock alone",
  },
  {
    what: "a job beside a daemon",
    script: `setsid --fork tail --pid=$PPID -f /dev/null >/dev/null; ${runJob}; :`,
    to: "the group",
  },
];

test("a stopped lock", { skip: noProc, concurrency: 3 }, async (t) => {
  const subtests = stops.map(({ what, script, to, signal = "SIGTERM" }, index) =>
    t.test(`is held while ${what} handles one ${signal} to ${to}`, async () => {
      const args = [serverEntry, "lock", `stopped${index}`, ...where, "--", "bash", "-c", script];
      const lock = spawn(process.execPath, args, {
        detached: true,
        stdio: ["ignore", "pipe", "ignore"],
      });
      const exited = once(lock, "exit");
      const output = text(lock.stdout);
      await once(lock.stdout, "readable");

      senders[to](lock.pid ?? assert.fail(), signal);

      assert.equal(await output, `ready\n${signal} held\n`);
      await exited;
      assert.equal((await client.getAll({ prefix: `stopped${index}/` })).count, 0);
    }),
  );
  await Promise.all(subtests);
});

test("a signal that the command ignores stops nothing", { skip: noProc }, async () => {
  // The command ends when lock has replaced its witnesses, which it does for each signal.
  const script = `trap '' HUP
    children() { grep -ls "^PPid:.$PPID$" /proc/[0-9]*/status; }
    until [ "$(children | wc -l)" = 3 ]; do sleep 0.05; done
    before=$(children); kill -HUP 0
    until [ "$(children | grep -cxF "$before")" = 1 ]; do sleep 0.05; done
    sleep 600 >/dev/null & echo $!`;
  const args = [serverEntry, "lock", "ignored", ...where, "--", "bash", "-c", script];
  const lock = spawn(process.execPath, args, {
    detached: true,
    stdio: ["ignore", "pipe", "ignore"],
  });

  const [output, [code]] = await Promise.all([text(lock.stdout), once(lock, "exit")]);

  const server = findProcess(Number(output));
  if (server !== undefined) process.kill(server.pid, "SIGKILL");
  assert.deepEqual({ code, isZombie: server?.isZombie }, { code: 0, isZombie: false });
});

test("lock leaves no child for another to reap", { skip: noProc }, async () => {
  // The others are the guard and the witness.
  const script = `children() { grep -ls "^PPid:.$PPID$" /proc/[0-9]*/status; }
    until [ "$(children | wc -l)" = 3 ]; do sleep 0.05; done
    children | cut -d/ -f3`;
  const args = [serverEntry, "lock", "reaping", ...where, "--", "sh", "-c", script];
  const lock = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "ignore"] });

  const [output] = await Promise.all([text(lock.stdout), once(lock, "exit")]);

  const children = output.trim().split("\n").map(Number);
  assert.deepEqual(children.map(findProcess), [undefined, undefined, undefined]);
});

test("a command is awaited although cat cannot be started", { skip: noProc }, async () => {
  // For a file in the path, Node.js throws instead of emitting an error.
  const env = { ...process.env, PATH: job };
  const args = [serverEntry, "lock", "no-cat", ...where, "--", "/bin/sh", "-c", "exit 7"];
  const [code] = await once(spawn(process.execPath, args, { env, stdio: "ignore" }), "exit");
  assert.equal(code, 7);
});

test("only quorlet lock supervises its command", async () => {
  for (const tool of ["quorlet", "etcdctl"] as const) {
    const { code } = await ownCtl({
      tool,
      args: ["lock", "supervised", ...where, "--", "program"],
      onExecute: async (_command, _variables, _stop, supervised) => {
        assert.deepEqual(supervised, tool === "quorlet" ? { ttl: 10 } : undefined);
      },
    });
    assert.equal(code, 0);
  }
});

test("elect -l prints each leader, but not that of a nested election", async () => {
  await client.put("db/first", "1");
  await client.put("db/replica/1", "nested");
  await client.put("db/second", "2");
  await client.put("db/first", "changed");

  const stopped = new AbortController();
  const firstPrinted = Promise.withResolvers<void>();
  const afterEachLeader = [() => firstPrinted.resolve(), () => stopped.abort()];
  const deleted = firstPrinted.promise.then(async () => {
    await client.delete("db/first");
    await client.delete("db/replica/1");
  });
  const { stdout } = await ownCtl({
    tool: "quorlet",
    args: ["elect", "-l", "db", ...where],
    interrupted: stopped.signal,
    onWrite: () => afterEachLeader.shift()?.(),
  });
  await deleted;

  assert.equal(stdout, "db/first\nchanged\ndb/second\n2\n");
});

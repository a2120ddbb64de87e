// The job of quorlet lock never runs without the lock, and otherwise sees what it would see under
// flock(1), which runs each row of the table too.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { constants } from "node:os";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { findProcess, listProcesses } from "../../src/cli/io/processList.ts";
import { Cluster } from "../../src/quorlet.ts";
import { noProc, skipFileFor } from "../support/needs.ts";
import { serverEntry } from "../support/paths.ts";
import { hasTmux, noTmuxReason, Terminal } from "../support/terminal.ts";
import { retryTransient } from "../support/turns.ts";

await skipFileFor(noProc || (!existsSync("/usr/bin/flock") && "needs flock"));

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());
const client = cluster.client();
const where = [`--endpoints=${cluster.endpoints}`, "--command-timeout=60s", "--dial-timeout=60s"];

const lockLine = (name: string, ...flags: readonly string[]): readonly string[] => [
  process.execPath,
  serverEntry,
  "lock",
  name,
  ...where,
  ...flags,
  "--",
];
const countKeys = async (name: string): Promise<number> =>
  (await client.getAll({ prefix: `${name}/` })).count;

interface Outcome {
  /** The lines that were not read before, joined by commas. */
  readonly output: string;
  /** The exit code, or the signal that has ended the caller. */
  readonly status: number | string;
}

/** A bash script that leads a process group. It gets the tool with its job as "$@". */
class Caller {
  readonly #child;
  readonly #lines: AsyncIterableIterator<string>;
  readonly #exited: Promise<unknown[]>;

  constructor(tool: readonly string[], job: string, script = 'exec "$@"') {
    const args = ["--norc", "-c", `ulimit -c 0; ${script}`, "caller", ...tool, "sh", "-c", job];
    const options = { cwd: tempDir(), detached: true };
    this.#child = spawn("bash", args, { ...options, stdio: ["pipe", "pipe", "ignore"] });
    this.#child.stdin.on("error", () => {});
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.#exited = once(this.#child, "exit");
  }

  get pid(): number {
    return this.#child.pid ?? assert.fail("bash has not started");
  }

  async readLine(): Promise<string> {
    return (await this.#lines.next()).value;
  }

  endInput(): void {
    this.#child.stdin.end();
  }

  /** Waits until all processes have closed the output. */
  async finish(): Promise<Outcome> {
    const lines = await Array.fromAsync(this.#lines);
    const [code, signal] = await this.#exited;
    return { output: lines.join(), status: signal === null ? Number(code) : String(signal) };
  }
}

interface Row extends Outcome {
  readonly title: string;
  readonly job: string;
  readonly caller?: string;
  /** They are sent when the job has printed its PID. Its input then ends. */
  readonly signals?: readonly NodeJS.Signals[];
  readonly to?: "the tool" | "the group" | "the job";
  /** The signal arrives later, so the input stays open until the tool has exited. */
  readonly isPassedOn?: boolean;
  /** What differs under flock, which dies of any signal at once and passes none on. */
  readonly flock?: Partial<Outcome>;
}

const waits = "echo $$; read line; echo continued";

function listSignalRows(signal: NodeJS.Signals): readonly Row[] {
  const killed = 128 + constants.signals[signal];
  const isPassedOn = signal === "SIGINT" || signal === "SIGTERM";
  const plain = { title: "a job without a handler", job: waits, signals: [signal] };
  const careful = {
    title: "a job with a handler",
    job: `trap 'echo handled; exit 7' ${signal.slice(3)}; ${waits}`,
    signals: [signal],
  };
  const alone = {
    to: "the tool",
    isPassedOn,
    flock: { output: "continued", status: signal },
  } as const;

  const rows: Row[] = [
    { ...plain, to: "the job", output: "", status: killed },
    { ...plain, to: "the group", output: "", status: signal },
    { ...careful, to: "the group", output: "handled", status: 7, flock: { status: signal } },
  ];
  if (isPassedOn) {
    rows.push({ ...plain, ...alone, output: "", status: signal });
    rows.push({ ...careful, ...alone, output: "handled", status: 7 });
  } else {
    rows.push({ ...careful, ...alone, output: "continued", status: 0 });
  }
  return rows;
}

const rows: readonly Row[] = [
  ...(["SIGINT", "SIGTERM", "SIGQUIT", "SIGUSR1"] as const).flatMap(listSignalRows),
  {
    title: "a job",
    job: waits,
    signals: [
      "SIGUSR2",
      "SIGABRT",
      "SIGPIPE",
      "SIGALRM",
      "SIGSTKFLT",
      "SIGXCPU",
      "SIGXFSZ",
      "SIGVTALRM",
      "SIGPROF",
      "SIGIO",
      "SIGPWR",
      "SIGSYS",
    ],
    to: "the tool",
    output: "continued",
    status: 0,
    // Which of them ends flock depends on timing.
    caller:
      'if [ "$1" = flock ]; then trap "" USR2 ABRT PIPE ALRM 16 XCPU XFSZ VTALRM PROF IO PWR SYS; fi; exec "$@"',
  },
  {
    title: "a script",
    caller: '"$@"; echo next step',
    job: waits,
    signals: ["SIGINT"],
    to: "the group",
    output: "",
    status: "SIGINT",
  },
  {
    title: "a job under nohup",
    caller: 'exec nohup "$@" 3<&0 0>/dev/null',
    job: "echo $$; read line <&3; echo continued",
    signals: ["SIGHUP"],
    to: "the group",
    output: "continued",
    status: 0,
  },
  {
    title: "piped input",
    caller: 'printf "a\\nb\\n" | "$@"',
    job: "cat",
    output: "a,b",
    status: 0,
  },
  {
    title: "input that the job leaves",
    caller: 'printf "a\\nb\\n" | { "$@"; cat; }',
    job: "read line",
    output: "b",
    status: 0,
  },
  {
    title: "further descriptors",
    caller: 'echo a >file; echo b | "$@" 3<file 4<&0 5>&1 40<file',
    job: "cat /dev/fd/3 - /dev/fd/40 <&4 >&5",
    output: "a,b,a",
    status: 0,
  },
  {
    title: "no descriptor of the tool",
    job: "ls -l /proc/$$/fd | grep -c anon_inode",
    output: "0",
    status: 1,
  },
  {
    title: "both outputs",
    caller: '"$@" 2>&1 >file; cat file',
    job: "echo a; echo b >&2",
    output: "b,a",
    status: 0,
  },
  {
    title: "a reader that exits",
    caller: 'set -o pipefail; "$@" 2>&1 | head -n 1',
    job: "exec yes",
    output: "y",
    status: 141,
  },
  { title: "an exit code", job: "exit 255", output: "", status: 255 },
  { title: "a killed job", job: "kill -KILL $$", output: "", status: 137 },
  {
    title: "a missing program",
    caller: `exec "\${@:1:$#-3}" ./missing`,
    job: "",
    output: "",
    status: 127,
    flock: { status: 69 },
  },
  {
    title: "an empty name of a program",
    caller: `exec "\${@:1:$#-3}" ""`,
    job: "",
    output: "",
    status: 127,
    flock: { status: 69 },
  },
  {
    title: "a file that is no program",
    caller: `exec "\${@:1:$#-3}" /dev/null/a`,
    job: "",
    output: "",
    status: 126,
    flock: { status: 69 },
  },
];

async function runRow(tool: readonly string[], row: Row): Promise<Outcome> {
  const caller = new Caller(tool, row.job, row.caller);
  if (row.to !== undefined) {
    const jobPid = Number(await caller.readLine());
    const pids = { "the tool": caller.pid, "the group": -caller.pid, "the job": jobPid };
    for (const signal of row.signals ?? []) process.kill(pids[row.to], signal);
  }
  if (!row.isPassedOn) caller.endInput();
  return await caller.finish();
}

test("beside flock", { concurrency: 3 }, async (t) => {
  const subtests = rows.map((row, index) => {
    const title = row.to ? `${row.title}, after ${row.signals} to ${row.to}` : row.title;
    return t.test(title, async () => {
      const expected = { output: row.output, status: row.status };
      assert.deepEqual(await runRow(["flock", "lock"], row), { ...expected, ...row.flock });
      assert.deepEqual(await runRow(lockLine(`row${index}`), row), expected);
      assert.equal(await countKeys(`row${index}`), 0);
    });
  });
  await Promise.all(subtests);
});

test("under the name etcdctl, the job has no input, and a signal gives 255", async () => {
  const tool = lockLine("etcdctl").toSpliced(2, 0, "ctl");
  const caller = new Caller(tool, "cat; kill $$", 'echo input | "$@"');
  assert.deepEqual(await caller.finish(), { output: "", status: 255 });
});

test("the job gets the input after the line with the password", async () => {
  const script = `printf 'secret\\nrest\\n' | "$@"`;
  const caller = new Caller(lockLine("password", "--user=alice"), "cat", script);
  assert.deepEqual(await caller.finish(), { output: "Password: ,rest", status: 0 });
});

/** Prints the flags of the caller's output, which include O_NONBLOCK. */
const printFlags = "grep flags /proc/self/fdinfo/1";

test("the output still blocks after lock has closed a socket", async () => {
  // For each signal, lock replaces two children and their sockets.
  const job = `trap '' TERM; ${printFlags}
    children() { grep -ls "^PPid:.$PPID$" /proc/[0-9]*/status; }
    until [ "$(children | wc -l)" = 3 ]; do sleep 0.05; done
    before=$(children); kill $PPID
    until [ "$(children | grep -cxF "$before")" = 1 ]; do sleep 0.05; done
    ${printFlags}`;
  const caller = new Caller(lockLine("blocking"), job, 'exec "$@" 2>&1');
  const flags = await caller.readLine();
  assert.deepEqual(await caller.finish(), { output: flags, status: 0 });
});

test("the output still blocks after lock has died of a signal during its wait", async () => {
  await using _held = await client.lock("given-up");
  const script = `${printFlags}; "$@" 2>&1 & read line; kill $!; wait $!; echo $?; ${printFlags}`;
  const caller = new Caller(lockLine("given-up"), "echo job", script);
  const flags = await caller.readLine();
  await retryTransient(async () => assert.equal(await countKeys("given-up"), 2), "lock waits");

  caller.endInput();

  assert.deepEqual(await caller.finish(), { output: `143,${flags}`, status: 0 });
});

test("Ctrl-C during the wait for the lock leaves the queue, and ends the script", async () => {
  await using _held = await client.lock("taken");
  const caller = new Caller(lockLine("taken"), "echo job", '"$@" 2>&1; echo next step');
  await retryTransient(async () => assert.equal(await countKeys("taken"), 2), "lock waits");

  process.kill(-caller.pid, "SIGINT");

  assert.deepEqual(await caller.finish(), { output: "", status: "SIGINT" });
  assert.equal(await countKeys("taken"), 1);
});

test("the lock is held for a process whose parent was killed", async () => {
  // The shell's PID disappears when lock has noticed its end.
  const worker = `while kill -0 $$; do sleep 0.05; done; echo alone; read line <&3; echo continued`;
  const caller = new Caller(lockLine("orphan"), `exec 3<&0; (${worker}) & kill -KILL $$`);
  assert.equal(await caller.readLine(), "alone");

  await assert.rejects(client.lock("orphan", { timeoutMs: 500 }));

  caller.endInput();
  assert.deepEqual(await caller.finish(), { output: "continued", status: 137 });
});

/** Starts a daemon, an orphan, and a worker in another group, which prints the daemon's PID. */
const busyJob = `export daemon=$(setsid --fork sh -c 'echo $$; exec sleep 600 >&-')
  (sleep 600 &)
  bash -c 'set -m; sh -c "echo $daemon; exec sleep 600"; :'`;

const endings = {
  "SIGKILL to lock": (pid: number) => process.kill(pid, "SIGKILL"),
  "SIGKILL to lock, after SIGTERM to its guard": async (pid: number) => {
    const findGuard = () =>
      listProcesses().find((one) => one.parentPid === pid && one.sessionId === one.pid)?.pid;
    const guardPid = findGuard() ?? assert.fail("lock has no guard");
    process.kill(guardPid);
    await retryTransient(() => assert.notEqual(findGuard() ?? guardPid, guardPid), "a new guard");
    process.kill(pid, "SIGKILL");
  },
  "SIGKILL to the group": (pid: number) => process.kill(-pid, "SIGKILL"),
  "the loss of the lock": (_pid: number, name: string) => client.delete({ prefix: `${name}/` }),
};

for (const [name, end] of Object.entries(endings)) {
  test(`${name} ends all processes of the job, except a daemon`, async (t) => {
    const caller = new Caller(lockLine(name, "--ttl=600"), busyJob);
    const daemonPid = Number(await caller.readLine());
    t.after(() => process.kill(daemonPid));

    await end(caller.pid, name);

    assert.equal((await caller.finish()).output, "");
    assert.equal(findProcess(daemonPid)?.isZombie, false);
  });
}

test("the job of a suspended lock gets one SIGTERM, and lock then fails", async () => {
  const counts = `exec "${process.execPath}" -e '
    process.on("SIGTERM", () => console.log("stopped"));
    process.stdin.resume();
    console.log("ready")'`;
  const caller = new Caller(lockLine("suspended", "--ttl=3"), counts);
  await caller.readLine();

  process.kill(caller.pid, "SIGSTOP");
  assert.equal(await caller.readLine(), "stopped");
  await retryTransient(
    async () => assert.equal(await countKeys("suspended"), 0),
    "the lock expires",
  );
  process.kill(caller.pid, "SIGCONT");
  // The job and the witness remain when lock has noticed the guard's exit.
  const listChildren = () => listProcesses().filter(({ parentPid }) => parentPid === caller.pid);
  await retryTransient(async () => assert.equal(listChildren().length, 2), "lock continues");

  caller.endInput();
  assert.deepEqual(await caller.finish(), { output: "", status: 1 });
});

test("in a terminal, the job reads after a password and after Ctrl-Z", {
  skip: !hasTmux() && noTmuxReason,
}, async () => {
  const job = 'for n in 1 2 3; do echo "reading $n"; read line; echo "got $line"; done';
  const script = '"$@"; echo "suspended $?"; fg >/dev/null';
  const tool = lockLine("terminal", "--user=alice", "--ttl=600");
  using terminal = new Terminal(["bash", "-mc", script, "caller", ...tool, "sh", "-c", job]);
  await terminal.shows("Password: ");
  terminal.type("secret\r");
  await terminal.shows("reading 1");
  terminal.type("one\r");
  await terminal.shows("got one");

  await terminal.shows("reading 2");
  terminal.type("\x1a");
  await terminal.shows("suspended 148");
  terminal.type("two\rthree\r");
  await terminal.shows("got two");
  await terminal.shows("got three");
  await terminal.shows("ended: 0");
});

// A benchmark command warns of a flag that has no effect.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { type Command, Option } from "commander";
import { benchCommand } from "../../bench/cli.ts";
import type { Caller } from "../../bench/load/caller.ts";
import { createScenario } from "../../bench/load/generator.ts";
import type { LoadTask } from "../../bench/load/loadTask.ts";
import { KeyPicker } from "../../bench/load/scenarios/keys.ts";
import { newScope } from "../../bench/load/scope.ts";
import { type BenchOptions, requestCommands, requestFlags } from "../../bench/options.ts";
import { Prng } from "../../src/base/prng.ts";

interface Parsed {
  /** The flags that the warnings name. */
  readonly warned: readonly string[];
  /** Undefined if the line was rejected. */
  readonly options: BenchOptions | undefined;
}

/** Parses command lines without running them. */
function parser(t: TestContext): { program: Command; parse(line: string): Promise<Parsed> } {
  const { mock } = t.mock.method(console, "error", () => {});
  const program = benchCommand("");
  let options: BenchOptions | undefined;
  for (const command of program.commands) {
    command.exitOverride().action(() => {
      options = { ...command.opts<BenchOptions>() };
    });
  }

  const parse = async (line: string): Promise<Parsed> => {
    mock.resetCalls();
    options = undefined;
    await program.parseAsync(line.split(" "), { from: "user" }).catch((error: Error) => {
      assert.match(error.message, /--[a-z]|cannot read/, line);
    });
    const texts = mock.calls.map((call) => `${call.arguments}`);
    const warned = texts.flatMap((text) => /^Warning: (\S+) has no effect/.exec(text)?.[1] ?? []);
    return { warned, options };
  };

  return { program, parse };
}

/** What the first operations of a load send to a server that accepts everything. */
async function requestsOf(verb: LoadTask["verb"], options: BenchOptions): Promise<string> {
  const sent: string[] = [];
  const record = (message: Uint8Array): void =>
    void sent.push(Buffer.from(message).toString("hex"));
  const succeeded = Uint8Array.of(0x10, 1);
  const caller: Caller = {
    isGone: false,
    call(path, message, onReply) {
      record(message);
      if (path.endsWith("Txn")) onReply(succeeded, "");
    },
    stream() {
      sent.push("stream");
      return { send: record };
    },
    flush() {},
    close() {},
  };

  const { keySpace, sequential, seed } = options;
  const task = { verb, scenario: options, scope: { ...newScope(), firstLease: 1n }, generator: 0 };
  const scenario = createScenario({
    task: task as unknown as LoadTask,
    keys: new KeyPicker({ keySpace, ...(!sequential && { random: new Prng(seed) }) }),
    recorder: { record() {}, recordAs() {}, fail() {} },
  });

  void scenario.prepare?.([caller]);
  for (let i = 0; i < 10; i++) scenario.run(0, caller, () => {}, 0);
  await nextTurn();
  // Reads follow the puts of their keys.
  return sent.join() + (verb === "range" ? await requestsOf("put", options) : "");
}

test("a flag of requests changes the requests, or causes a warning", async (t) => {
  const { parse } = parser(t);
  const seed = new Option("--seed <number>");

  const wrong: string[] = [];
  for (const verb of Object.keys(requestCommands) as (keyof typeof requestCommands)[]) {
    for (const flag of [seed, ...requestFlags()]) {
      const base = flag.long === "--limit" ? `${verb} --prefix` : verb;
      const argument = flag.required ? `${flag.long}=${flag.argChoices?.[0] ?? 70}` : flag.long;
      const { options: defaults } = await parse(base);
      const { warned, options } = await parse(`${base} ${argument}`);
      if (options === undefined || defaults === undefined) continue;

      const changed = { ...defaults, [flag.attributeName()]: flag.required ? 70 : true };
      const acts = (await requestsOf(verb, changed)) !== (await requestsOf(verb, defaults));
      const isWarned = warned.includes(`${flag.long}`);
      if (acts === isWarned) wrong.push(`${verb} ${argument}: acts ${acts}, warns ${isWarned}`);
    }
  }

  assert.deepEqual(wrong, []);
});

test("a flag that another flag makes useless causes a warning", async (t) => {
  const { parse } = parser(t);
  const existing = "--endpoints 127.0.0.1:1";
  const rows = {
    [`put ${existing} --members 5 --memory --compact`]: "--members --memory",
    [`put ${existing} --members 5 --peer etcd`]: "",
    [`interference ${existing} --peer etcd`]: "--peer",
    "put --memory --data-dir /tmp": "--data-dir",
    "put --members 1 --rtt 1ms": "--rtt",
    "put --members 1,3 --rtt 1ms": "",
    "put --embedded --generators 2": "--generators",
    "put --client go --go-client x --seed 2": "--seed",
    "suite --client go --go-client x --seed 2 --generators 2": "",
    "range key --limit 5 --val-size 8 --consistency s": "--val-size",
    "txn-mixed key --limit 5": "",
    "apply --store lmdb --data-dir /tmp --new-keys --key-space 5": "--key-space",
    "apply --workload kubernetes --val-size 8": "--val-size",
    "pipeline --transport ws --rounds 2 --peer commit": "",
    "pipeline --peer etcd": "--peer",
    "backup --only scale --keys 10 --rounds 2 --ms 1": "--ms",
    "scale-leases --warmup 1 --clients 2 --ms 1": "--clients --ms",
  };

  for (const [line, flags] of Object.entries(rows)) {
    const { warned, options } = await parse(line);
    assert.ok(options, line);
    assert.equal(warned.join(" "), flags, line);
  }
});

test("the value of a flag without effect does not reach the results", async (t) => {
  const { options } = await parser(t).parse("pipeline --rate 5 --sequential --clients 7");
  assert.deepEqual(
    { rate: options?.rate, sequential: options?.sequential, clients: options?.clients },
    { rate: 0, sequential: false, clients: [7] },
  );
});

// A blocked log output does not block the server, and dropped lines are reported later.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { LogWriter } from "../../src/telemetry/logWriter.ts";
import { feedWriter, waitingBytesMax } from "../../src/telemetry/outputs.ts";
import { turnsUntil } from "../support/turns.ts";

test("lines for an unread pipe are dropped without blocking, and counted when reading resumes", async (t) => {
  const pipe = join(folderFor(t), "pipe");
  execFileSync("mkfifo", [pipe]);
  // It opens the pipe, and reads on request.
  const reader = spawn("sh", ["-c", 'exec 3<"$0"; echo open; read go; exec cat <&3', pipe]);
  t.after(() => reader.kill());

  const write = feedWriter(writerTo(pipe).feed());
  const line = `${"x".repeat(1_000)}\n`;
  write(line);

  let lost = 0;
  for await (const text of createInterface({ input: reader.stdout })) {
    if (text === "open") {
      // The writer waits for its reader, but nothing waits for the writer.
      for (let bytes = 0; bytes < 2 * waitingBytesMax; bytes += line.length) write(line);
      reader.stdin.write("go\n");
    } else if (text.includes("lost")) {
      lost += JSON.parse(text).lines;
    }
    // The loss is reported in several parts if the pipe fills again.
    if (lost > 1_000) return;
    // The next logged line reports how many were dropped.
    write(line);
  }
  assert.fail(`only ${lost} lines were reported as lost`);
});

test("two feeds write to one file, although another target fails", async (t) => {
  const path = join(folderFor(t), "log");
  const writer = writerTo("/dev/full", path);
  const writes = [writer.feed(), writer.feed()].map(feedWriter);

  for (let i = 0; i < 100; i++) writes[i % 2]?.("line\n");
  await turnsUntil(() => readLength(path) >= 500, "the lines are written");

  assert.equal(readFileSync(path, "utf8"), "line\n".repeat(100));
});

test("at exit, every line is written once and in order, wherever the writer was", async (t) => {
  const lines = Array.from({ length: 100 }, (_, i) => `${i}\n`);
  for (const writtenBytes of [0, 1, 100]) {
    const path = join(folderFor(t), "log");
    const writer = writerTo(path);
    lines.forEach(feedWriter(writer.feed()));
    await turnsUntil(() => readLength(path) >= writtenBytes, "the first lines are written");

    await writer.stop();
    writer.flush();

    assert.equal(readFileSync(path, "utf8"), lines.join(""));
  }
});

test("the last lines of a thread that has ended are kept", async (t) => {
  const path = join(folderFor(t), "log");
  const writer = writerTo(path);
  const feed = writer.feed();

  feedWriter(feed)("last words\n");
  feed.port.close();
  await turnsUntil(() => writer.openFeeds === 0, "the end is known");
  await writer.stop();
  writer.flush();

  assert.equal(readFileSync(path, "utf8"), "last words\n");
});

test("a process exits although nobody reads its stderr", async (t) => {
  const urlOf = (name: string): string =>
    import.meta.url.replace(/test(\/telemetry\/)logWriter\.test/, `src$1${name}`);
  const script = `
    import { LogWriter } from "${urlOf("logWriter")}";
    import { feedWriter } from "${urlOf("outputs")}";
    process.stderr.on("error", () => {});
    const writer = new LogWriter({ targets: [{ stream: "stderr" }], format: "json" });
    process.on("exit", () => writer.flush());
    const write = feedWriter(writer.feed());
    for (let i = 0; i < 4_000; i++) write("x".repeat(1_000));
    setImmediate(() => writer.stop().then(() => process.exit(7)));`;

  const child = spawn(process.execPath, ["--input-type=module", "-e", script]);
  t.after(() => child.kill("SIGKILL"));

  const [code, signal] = await once(child, "exit");
  assert.deepEqual({ code, signal }, { code: 7, signal: null });
});

const writerTo = (...paths: readonly string[]): LogWriter =>
  new LogWriter({ targets: paths.map((path) => ({ path })), format: "json" });

function folderFor(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "quorlet-log-"));
  t.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

function readLength(path: string): number {
  try {
    return readFileSync(path).length;
  } catch {
    return 0;
  }
}

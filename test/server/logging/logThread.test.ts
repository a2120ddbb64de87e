// A blocked log output does not block the server, and dropped lines are reported later.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { LogThread } from "../../../src/server/logging/logThread.ts";
import { feedWriter, hasStateAt, waitingBytesMax } from "../../../src/server/logging/outputs.ts";
import { turnsUntil } from "../../support/turns.ts";

test("lines for an unread pipe are dropped without blocking, and counted when reading resumes", async (t) => {
  const pipe = join(folderFor(t), "pipe");
  execFileSync("mkfifo", [pipe]);
  // It opens the pipe, and reads on request.
  const reader = spawn("sh", ["-c", 'exec 3<"$0"; echo open; read go; exec cat <&3', pipe]);
  t.after(() => reader.kill());
  const thread = new LogThread();
  const write = feedWriter(thread.feed({ targets: [{ path: pipe }], format: "json" }));
  const line = `${"x".repeat(1_000)}\n`;
  write(line);
  let lost = 0;
  for await (const text of createInterface({ input: reader.stdout })) {
    if (text === "open") {
      // The thread waits for its reader, but nothing waits for the thread.
      for (let bytes = 0; bytes < 2 * waitingBytesMax; bytes += line.length) write(line);
      reader.stdin.write("go\n");
    } else if (text.includes("lost")) lost += JSON.parse(text).lines;
    // The loss is reported in several parts if the thread writes during the burst.
    if (lost > 1_000) return;
    // The next logged line reports how many were dropped.
    write(line);
  }
  assert.fail(`only ${lost} lines were reported as lost`);
});

test("two threads write to one file, and process exit waits for the last line", (t) => {
  const path = join(folderFor(t), "log");
  const thread = new LogThread();
  const outputs = { targets: [{ path }, { path: "/dev/full" }], format: "json" } as const;
  const writes = [thread.feed(outputs), thread.feed(outputs)].map(feedWriter);
  for (let i = 0; i < 100; i++) writes[i % 2]?.("line\n");
  thread.begin();
  while (readLength(path) < 500) thread.flush();
  assert.equal(readFileSync(path, "utf8"), "line\n".repeat(100));
});

test("no line is lost if the process exits before the log thread starts", (t) => {
  const path = join(folderFor(t), "log");
  const thread = new LogThread();
  feedWriter(thread.feed({ targets: [{ path }], format: "json" }))("last words\n");
  thread.flush();
  assert.equal(readFileSync(path, "utf8"), "last words\n");
});

test("the last lines of a thread that has ended are kept", async (t) => {
  for (const isLate of [false, true]) {
    const path = join(folderFor(t), "log");
    const thread = new LogThread();
    const feed = thread.feed({ targets: [{ path }], format: "json" });
    feedWriter(feed)("last words\n");
    feed.port.close();
    await once(feed.port, "close");
    // The other side of the channel is notified a moment later.
    await turnsUntil(() => thread.openFeeds === 0, "the end is known");
    if (isLate) thread.begin();
    while (readLength(path) === 0) thread.flush();
    assert.equal(readFileSync(path, "utf8"), "last words\n");
  }
});

test("the thread ends when it is idle and starts again for the next line, unless it writes a file", async (t) => {
  const thread = new LogThread(50);
  thread.begin();
  const write = feedWriter(thread.feed({ targets: [{ stream: "stderr" }], format: "text" }));
  for (let i = 0; i < 2; i++) {
    write("\n");
    await turnsUntil(() => thread.isRunning, "the thread starts");
    await turnsUntil(() => !thread.isRunning, "the thread ends");
  }
  const path = join(folderFor(t), "log");
  const feed = thread.feed({ targets: [{ path }], format: "json" });
  feedWriter(feed)("line\n");
  await turnsUntil(() => Atomics.load(feed.gauge, hasStateAt) === 1, "the thread is kept");
});

test("no line is lost if the thread cannot start", async (t) => {
  // A missing file fails after the constructor of Worker has returned, and this URL fails within it.
  for (const file of ["file:///missing/logWriter.js", "unknown:logWriter"]) {
    for (const isExiting of [false, true]) {
      const path = join(folderFor(t), "log");
      const thread = new LogThread(undefined, new URL(file));
      thread.begin();
      const write = feedWriter(thread.feed({ targets: [{ path }], format: "json" }));
      write("one\n");
      write("two\n");
      if (isExiting) {
        await turnsUntil(() => thread.isRunning || readLength(path) > 0, "the start is attempted");
        thread.flush();
      } else await turnsUntil(() => readLength(path) >= 8, "the lines are written");
      assert.equal(readFileSync(path, "utf8"), "one\ntwo\n");
    }
  }
});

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

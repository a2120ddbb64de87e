// Writing the access log never blocks, and dropped lines are counted.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  closeSync,
  constants,
  createReadStream,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { systemClock } from "../../../src/base/system.ts";
import { AccessFile } from "../../../src/server/host/accessFile.ts";
import { checkEveryMs } from "../../../src/telemetry/logFile.ts";
import { requestLogReopen } from "../../../src/telemetry/reopen.ts";
import { turnsUntil } from "../../support/turns.ts";

const folder = tempDir();
const silent = { debug() {}, info() {}, warn() {}, error() {} };
const parts = { log: silent, clock: systemClock };
const line = (number: number): string => `${JSON.stringify({ number, text: "x".repeat(1_000) })}\n`;

test("a stalled reader causes lines to be dropped and counted, without blocking requests", async () => {
  const pipe = join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  const held = openSync(pipe, constants.O_RDWR);
  const file = new AccessFile({ to: pipe, hasReads: false }, parts, { charsMax: 200_000 });

  const sent = 1_000;
  for (let number = 0; number < sent; number++) file.write(line(number));

  const reader = createReadStream(pipe, "utf8");
  let text = "";
  reader.on("data", (part) => {
    text += part;
  });
  await turnsUntil(() => /"dropped".*\n/.test(text), "what is missing is counted");

  const reported = text
    .split("\n")
    .slice(0, -1)
    .map((one) => JSON.parse(one));
  const dropped = reported.find((one) => one.dropped !== undefined)?.dropped;
  const numbers = reported.flatMap((one) => one.number ?? []);
  assert.ok(dropped > 0 && numbers.length > 0);
  assert.equal(numbers.length + dropped, sent);
  assert.deepEqual(numbers, [...numbers.keys()], "those that came first, whole and in order");

  await file.close();
  reader.destroy();
  closeSync(held);
});

test("a pipe without a reader does not block startup", async () => {
  const pipe = join(folder, "late");
  execFileSync("mkfifo", [pipe]);
  const file = new AccessFile({ to: pipe, hasReads: false }, parts);

  file.write(line(1));
  const reader = createReadStream(pipe, "utf8");
  let text = "";
  reader.on("data", (part) => {
    text += part;
  });

  await turnsUntil(() => text === line(1), "the line is there");
  await file.close();
});

for (const isReplaced of [false, true]) {
  const after = isReplaced ? ", also behind an empty one" : "";
  test(`a moved access log file is recreated${after}`, async () => {
    const path = join(folder, `log${isReplaced}`);
    const file = new AccessFile({ to: path, hasReads: false }, parts);
    let number = 0;
    const writeUntilIn = (): Promise<void> => {
      const isIn = (): boolean => {
        file.write(`${++number}\n`);
        return existsSync(path) && readFileSync(path, "utf8") !== "";
      };
      return turnsUntil(isIn, "lines go to the file of that name");
    };

    await writeUntilIn();

    renameSync(path, `${path}.1`);
    if (isReplaced) writeFileSync(path, "");
    requestLogReopen();
    await writeUntilIn();
    await file.close();

    const all = readFileSync(`${path}.1`, "utf8") + readFileSync(path, "utf8");
    assert.equal(all, Array.from({ length: number }, (_, i) => `${i + 1}\n`).join(""));
  });
}

test("a moved access log file stays in use while the new one cannot be opened", async (t) => {
  t.mock.timers.enable({ apis: ["Date"] });
  const path = join(folder, "blocked");
  const file = new AccessFile({ to: path, hasReads: false }, parts);
  file.write("1\n");
  await turnsUntil(() => readFileSync(path, "utf8") === "1\n", "the first line is written");

  renameSync(path, `${path}.1`);
  mkdirSync(path);
  t.mock.timers.tick(checkEveryMs);
  file.write("2\n");
  await file.close();

  assert.equal(readFileSync(`${path}.1`, "utf8"), "1\n2\n");
});

test("an unwritable access log file is reported at startup", () => {
  const open = () => new AccessFile({ to: folder, hasReads: false }, parts);
  assert.throws(open, /--access-log: EISDIR/);
});

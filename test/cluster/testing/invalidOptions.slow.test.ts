// Options of a test cluster that are found to be invalid only while it starts.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { testCluster } from "../../../src/testing.ts";

const dataDir = tempDir();
const logDir = tempDir();
Object.assign(process.env, { TMPDIR: logDir, TEMP: logDir });

const listLogs = (): string[] => readdirSync(logDir).filter((name) => name.endsWith(".log"));

test("a failed start leaves no log file and no running member", async (t) => {
  await assert.rejects(testCluster(t, { members: 0 }), /members/);
  const users = { "": { password: "secret" } };
  await assert.rejects(testCluster(t, { dataDir, users }), /user name is empty/);
  assert.deepEqual(listLogs(), []);

  // A member that still ran would hold the lock of the directory.
  await testCluster(t, { dataDir });
  assert.equal(listLogs().length, 1);
});

test("an unsupported bcrypt cost selects the default, with a warning", async (t) => {
  const lines: string[] = [];
  const onLog = (line: string): void => void lines.push(line);
  const run = await testCluster(t, { users: {}, auth: { bcryptCost: 2 }, onLog });

  await run.client().put("a", "1");
  await run.close();
  assert.match(lines.join(""), /auth.bcryptCost must be from 4 to 31, got 2: using 10/);
});

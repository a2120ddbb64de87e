// The long-lived program of the aged cluster. It has a process of its own, so that its memory can
// be measured. Its argument is its credentials directory.
import assert from "node:assert/strict";
import { connectFromDirectory } from "../../../src/quorlet.ts";

export interface ProgramRequest {
  /** The number of rounds of work. Each leaves the same live data. */
  readonly rounds: number;
  readonly measuresMemory?: true;
}

export interface ProgramResponse {
  readonly callCount: number;
  /** The revision of a write of the last round. */
  readonly revision: number;
  /** The heap and the buffers, after a collection. */
  readonly memoryBytes: number | undefined;
}

const settingCount = 1000;
const settingsPerRound = 4;
const jobsPerRound = 3;
const sessionCount = 10;
const payload = "x".repeat(200);
/** Each round tries to create it again. That fills the segments of the log, but not the store. */
const manifest = "x".repeat(128 * 1024);

const client = connectFromDirectory(process.argv[2] ?? "");
const app = client.namespace("/app/");
for (let i = 0; i < settingCount; i++) await app.put(`settings/${i}`, payload);
const settings = await app.view("settings/");
const jobWatch = app.watch({ prefix: "jobs/" });
await jobWatch.ready();
const jobEvents = jobWatch[Symbol.asyncIterator]();
let round = 0;

async function changeSetting(offset: number): Promise<void> {
  const name = `${(round * settingsPerRound + offset) % settingCount}`;
  const value = `${round} ${payload}`;
  const { header } = await app.put(`settings/${name}`, value);
  await settings.waitFor(header.revision);
  assert.equal(settings.get(name), value);
  assert.equal(settings.size, settingCount);
}

async function runJobs(): Promise<void> {
  const keys = Array.from({ length: jobsPerRound }, (_, i) => `jobs/${round}-${i}`);
  await Promise.all(keys.map((key) => app.put(key, payload)));
  for (const key of keys) {
    const { pairs } = await app.getAll({ prefix: "jobs/" }, { limit: 1 });
    assert.equal(pairs[0]?.keyText(), key);
    await app.delete(key);
  }

  for (const kind of ["put", "delete"]) {
    for (const key of keys) {
      const { value: event } = await jobEvents.next();
      assert.deepEqual([event?.kind, event?.pair.keyText()], [kind, key]);
    }
  }
}

async function work({ rounds, measuresMemory }: ProgramRequest): Promise<ProgramResponse> {
  for (let i = 0; i < rounds; i++) {
    round++;
    await Promise.all([
      ...Array.from({ length: settingsPerRound }, (_, i) => changeSetting(i)),
      app.withLock("locks/jobs", runJobs),
      app.put(`sessions/${round % sessionCount}`, payload, { ttl: 60 }),
      app.create("manifest", manifest),
    ]);
  }

  const callCount = rounds * (3 + settingsPerRound + 3 * jobsPerRound);
  const { revision } = settings;
  if (!measuresMemory) return { callCount, revision, memoryBytes: undefined };
  await globalThis.gc?.({ type: "major", execution: "async" });
  const { heapUsed, external } = process.memoryUsage();
  return { callCount, revision, memoryBytes: heapUsed + external };
}

// An error ends the process, as does the rejection of the view's `done`.
process.on("message", async (request: ProgramRequest) => process.send?.(await work(request)));
console.log("ready");

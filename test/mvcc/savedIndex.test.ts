// A store that starts with its saved index, beside one that never stopped.
import assert from "node:assert/strict";
import fs from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, test } from "node:test";
import { Applier } from "../../src/apply/applier.ts";
import { crc32c } from "../../src/base/crc.ts";
import { Prng } from "../../src/base/prng.ts";
import { takeBlockFile, writeBlockFile } from "../../src/storage/blockFile.ts";
import { type Command, command, Machine, op, show } from "../apply/support.ts";

const folder = fs.mkdtempSync(path.join(tmpdir(), "quorlet-saved-index-"));
const file = path.join(folder, "keys");
after(() => fs.rmSync(folder, { recursive: true }));

function save(machine: Machine): void {
  const { store } = machine.applier;
  while (!store.maySave) {
    store.settle();
    store.sweep(1_000);
    machine.flush();
  }
  writeBlockFile(file, (write) => store.save(write));
}

function start(machine: Machine): "file" | "rows" {
  let source: "file" | "rows" = "file";
  const onProgress = (): void => {
    source = "rows";
  };
  const taken = takeBlockFile(file, () => {});
  machine.applier = Applier.open(machine.disk.engine, { savedIndex: taken?.read, onProgress });
  taken?.close();
  assert.ok(!fs.existsSync(file));
  return source;
}

function drawCommand(random: Prng, revision: number): Command {
  const key = `k${random.integer(3_000)}`;
  const lease = BigInt(random.integer(5) - 2);
  const past = revision - random.integer(300);
  if (random.oneIn(400)) return command.compact(past);
  if (random.oneIn(300)) return command.revoke(lease);
  if (random.oneIn(300)) return command.put(`l${random.integer(3)}`.padEnd(70_000), "", { lease });
  if (random.oneIn(20)) return command.grant(lease, 60);
  if (random.oneIn(10)) return command.delete(key, `${key}3`, true);
  if (random.oneIn(3)) return command.put(key, "v", { lease, prevKv: true });
  const reads = [op.range(key, `${key}9`, { revision: past }), op.range("a", key, { limit: 2 })];
  return command.txn([], [op.put("hot"), op.put(key), ...reads]);
}

test("it answers alike through puts, deletions, leases and compactions", () => {
  const random = new Prng(1);
  const [stopped, running] = [
    new Machine({ hashSeed: { low: 2 ** 32 - 5, high: 7 } }),
    new Machine(),
  ];
  for (let i = 1; i <= 8_000; i++) {
    const next = drawCommand(random, running.applier.revision);
    assert.equal(show(stopped.do(next)), show(running.do(next)), `command ${i}`);
    if (i % 500 > 0) continue;
    save(stopped);
    assert.equal(start(stopped), "file");
  }
  save(stopped);
  assert.equal(
    crc32c(fs.readFileSync(file)),
    2491213251,
    "another layout needs another layoutVersion",
  );
});

test("a file that is damaged, cut short or outdated is left aside", () => {
  const machine = new Machine();
  machine.apply(command.put("a", "1"), command.put("a", "2"));
  save(machine);
  const whole = fs.readFileSync(file);
  for (let at = whole.length - 1; at >= 0; at -= at < 1_200 ? 13 : 997) {
    const flipped = whole.map((byte, i) => (i === at ? byte ^ 16 : byte));
    for (const bytes of [flipped, whole.subarray(0, at), Buffer.from(whole).fill(0, at)]) {
      fs.writeFileSync(file, bytes);
      assert.equal(start(machine), "rows", `byte ${at}`);
    }
  }
  for (const change of [command.put("b"), command.compact(3)]) {
    save(machine);
    machine.apply(change);
    assert.equal(machine.applier.store.maySave, false);
    machine.flush();
    assert.equal(start(machine), "rows");
  }
});

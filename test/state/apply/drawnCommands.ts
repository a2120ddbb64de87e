// Random commands that exercise the index: puts, long deletions, leases, compactions and old reads.
import type { Prng } from "../../../src/base/prng.ts";
import { type Command, command, op } from "./support.ts";

export const smallLongDeletes = { keysMin: 8, keysPerStep: 4, batchRowsMax: 16 };

export function drawCommand(random: Prng, revision: number): Command {
  const key = `k${random.integer(3_000)}`;
  const lease = BigInt(random.integer(5) - 2);
  const past = revision - random.integer(300);
  if (random.oneIn(400)) return command.compact(past);
  if (random.oneIn(300)) return command.revoke(lease);
  if (random.oneIn(300)) return command.put(`l${random.integer(3)}`.padEnd(70_000), "", { lease });
  if (random.oneIn(60)) return command.delete(key, `${key.slice(0, 3)}z`);
  if (random.oneIn(20)) return command.grant(lease, 60);
  if (random.oneIn(10)) return command.delete(key, `${key}3`, true);
  if (random.oneIn(3)) return command.put(key, "v", { lease, prevKv: true });
  const reads = [op.range(key, `${key}9`, { revision: past }), op.range("a", key, { limit: 2 })];
  return command.txn([], [op.put("hot"), op.put(key), ...reads]);
}

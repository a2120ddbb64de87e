// A workload for `client.transaction`: clients move money between accounts, and open and close
// accounts. Each transaction adds an entry to a ledger, from which the audit recomputes the
// balances.
import assert from "node:assert/strict";
import { CallError, type Client, json, type Transaction } from "../../src/quorlet.ts";
import { turnsUntil } from "./turns.ts";

const total = 1_000;
const accountsMax = 30;
const balance = json<number>();
const entry = json<{ readonly from: string; readonly to: string; readonly amount: number }>();
const sum = (amounts: readonly number[]): number => amounts.reduce((a, b) => a + b, 0);
const pick = (count: number): number => Math.floor(Math.random() * count);

export class Bank {
  /** Transactions whose outcome was unknown. */
  unknownCount = 0;
  readonly #auditor: Client;
  readonly #committed = new Set<string>();
  readonly #failed = new Set<string>();
  readonly #stop = new AbortController();
  readonly #workers: Promise<unknown>;

  private constructor(auditor: Client, clients: readonly Client[]) {
    this.#auditor = auditor;
    this.#workers = Promise.all(clients.map((client, i) => this.#work(client, i)));
  }

  /** Starts one worker for each client. */
  static async open(clients: readonly Client[]): Promise<Bank> {
    const [auditor = assert.fail("a client is required")] = clients;
    await auditor.transaction((tx) => tx.put("accounts/first", balance.encode(total)));
    return new Bank(auditor, clients);
  }

  /** Waits for this many more commits. */
  async untilCommitted(count: number): Promise<void> {
    const wanted = this.#committed.size + count;
    const reached = turnsUntil(() => this.#committed.size >= wanted, "commits", 120_000);
    await Promise.race([reached, this.#workers]);
  }

  /** Waits until a transaction has had an unknown outcome, or has failed. */
  async untilDisturbed(): Promise<void> {
    const count = (): number => this.unknownCount + this.#failed.size;
    const before = count();
    await Promise.race([turnsUntil(() => count() > before, "an error", 120_000), this.#workers]);
  }

  async closeAndAudit(): Promise<void> {
    this.#stop.abort();
    await this.#workers;
    const [accounts, ledger] = await this.#auditor.transaction((tx) =>
      Promise.all([tx.getAll({ prefix: "accounts/" }), tx.getAll({ prefix: "ledger/" })]),
    );
    const expected = new Map([["accounts/first", total]]);
    for (const pair of ledger) {
      assert.equal(pair.version, 1, `${pair.keyText()} was applied twice`);
      assert.ok(!this.#failed.has(pair.keyText()), `${pair.keyText()} was applied but failed`);
      this.#committed.delete(pair.keyText());
      const { from, to, amount } = pair.as(entry);
      expected.set(from, (expected.get(from) ?? 0) - amount);
      expected.set(to, (expected.get(to) ?? 0) + amount);
    }
    assert.deepEqual([...this.#committed], [], "acknowledged transactions are missing");
    const actual = new Map(accounts.map((pair) => [pair.keyText(), pair.as(balance)]));
    for (const [key, amount] of expected) assert.equal(actual.get(key) ?? 0, amount, key);
    assert.equal(sum([...actual.values()]), total);
  }

  async #work(client: Client, worker: number): Promise<void> {
    const { signal } = this.#stop;
    for (let i = 0; !signal.aborted; i++) {
      const id = `ledger/${worker}-${i}`;
      try {
        await client.transaction((tx) => move(tx, id), { signal, timeoutMs: 3_000 });
        this.#committed.add(id);
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        if (error.maybeApplied) this.unknownCount++;
        else this.#failed.add(id);
        // A full disk rejects each commit at once.
        await new Promise((resolve) => setTimeout(resolve, 100));
      }
    }
  }
}

/** Moves money to another account or a new one. An account that gives all of it is closed. */
async function move(tx: Transaction, id: string): Promise<void> {
  const accounts = await tx.getAll({ prefix: "accounts/" });
  assert.equal(sum(accounts.map((pair) => pair.as(balance))), total);
  const [source = assert.fail()] = accounts.splice(pick(accounts.length), 1);
  const opens = accounts.length < accountsMax && pick(3) === 0;
  const target = opens ? undefined : accounts[pick(accounts.length)];
  const from = source.keyText();
  const to = target?.keyText() ?? `accounts/${id}`;
  const closes = pick(4) === 0;
  const amount = closes ? source.as(balance) : pick(source.as(balance));
  if (closes) tx.delete(from);
  else tx.put(from, balance.encode(source.as(balance) - amount));
  tx.put(to, balance.encode(((await tx.get(to))?.as(balance) ?? 0) + amount));
  tx.put(id, entry.encode({ from, to, amount }));
}

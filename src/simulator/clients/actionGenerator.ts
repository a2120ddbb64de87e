// Generates client actions: few keys, unique values, and compares based on earlier reads.
import type { Prng } from "../../base/prng.ts";
import type { History } from "../checkers/history.ts";
import type { LoadConfig, SeedConfig } from "../seedConfig.ts";
import { type Action, type Guard, keysFrom, type Operation } from "./operation.ts";

interface Observation {
  readonly value: string | undefined;
  /** The mod revision, or 0 for a missing key. */
  readonly modified: number;
}

/** How far back a client looks. */
const pastRevisionsMax = 30;
const largeValueBytes = 4_000;

export class ActionGenerator {
  readonly keys: readonly string[];
  readonly #random: Prng;
  readonly #config: LoadConfig;
  readonly #clearAllOdds: number;
  readonly #history: History;
  readonly #observations = new Map<string, Observation>();
  #lastValue = 0;
  #compacted = 0;

  constructor(random: Prng, { load: config, features }: SeedConfig, history: History) {
    this.#random = random;
    this.#config = config;
    this.#clearAllOdds = features.clear;
    this.#history = history;
    this.keys = Array.from({ length: config.keys }, (_, i) => `${keysFrom}${i}`);
  }

  /** The highest revision that any client requested to compact. */
  get compacted(): number {
    return this.#compacted;
  }

  next(client: number): Action {
    const random = this.#random;
    if (random.oneIn(this.#config.compact)) return this.#compact();

    const kind = random.integer(100);
    const key = this.#key();
    if (kind < 10) return { kind: "delete", key };
    if (kind < 12 || random.oneIn(this.#clearAllOdds)) {
      return { kind: "clear", value: this.#value() };
    }
    if (kind < 20) return this.#pair();
    if (kind < 36) {
      return { kind: "swap", key, guard: this.#guard(client, key), value: this.#value() };
    }
    if (kind < 60) {
      return { kind: "get", key, serializable: random.oneIn(this.#config.serializable) };
    }
    if (kind < 68) return { kind: "list", serializable: random.oneIn(this.#config.serializable) };
    if (kind < 72) return this.#old(key);
    return this.put();
  }

  /** A retry gets a new value, since the first attempt may have been applied. */
  again(action: Action): Action {
    return "value" in action ? { ...action, value: this.#value() } : action;
  }

  put(): Action {
    return { kind: "put", key: this.#key(), value: this.#value() };
  }

  /** A large value is a quarter of the smallest backlog, and may have to wait for a slow store. */
  smallPut(): Action {
    return { kind: "put", key: this.#key(), value: this.#value(0) };
  }

  largePut(key = this.#key()): Action {
    return { kind: "put", key, value: this.#value().padEnd(largeValueBytes, ".") };
  }

  /** Records what a client read, for its later compares. */
  learn(client: number, op: Operation): void {
    const { action, seen, revision } = op;
    if (seen === undefined || action.kind === "old") return;

    const keys = "key" in action ? [action.key] : this.keys;
    for (const key of keys) {
      const state = this.#history.at(key, revision);
      const observation = { value: state?.value, modified: state?.modified ?? 0 };
      this.#observations.set(`${client} ${key}`, observation);
    }
  }

  #key(): string {
    return this.keys[this.#random.integer(this.keys.length)] ?? keysFrom;
  }

  #value(largeBytes = largeValueBytes): string {
    this.#lastValue++;
    const value = `v${this.#lastValue}`;
    return this.#random.oneIn(this.#config.large) ? value.padEnd(largeBytes, ".") : value;
  }

  #pair(): Action {
    const a = this.#key();
    const b = this.#key();
    return a === b ? this.put() : { kind: "pair", keys: [a, b], value: this.#value() };
  }

  #guard(client: number, key: string): Guard {
    const { value, modified } = this.#observations.get(`${client} ${key}`) ?? {
      value: undefined,
      modified: 0,
    };
    if (this.#random.oneIn(2)) return { kind: "mod", revision: modified, value };
    return value === undefined ? { kind: "absent" } : { kind: "value", value };
  }

  #old(key: string): Action {
    const revision = this.#history.latest - this.#random.integer(pastRevisionsMax);
    return { kind: "old", key, revision: Math.max(1, revision) };
  }

  #compact(): Action {
    const back = this.#random.integer(pastRevisionsMax);
    const revision = Math.max(1, this.#history.latest - back);
    this.#compacted = Math.max(this.#compacted, revision);
    return { kind: "compact", revision };
  }
}

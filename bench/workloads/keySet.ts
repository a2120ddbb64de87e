// One generator's share of a key set, and the acknowledged state for checking its responses.

import { randomBytes } from "node:crypto";
import type { LeaseId } from "../../src/base/brand.ts";
import { asBuffer, equalBytes } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { decodeIncrementResponse } from "../../src/protocol/proto/counterCodec.ts";
import {
  decodeDeleteRangeResponse,
  decodePutResponse,
} from "../../src/protocol/proto/decodeResponses.ts";
import {
  encodeDeleteRangeRequest,
  encodePutRequest,
} from "../../src/protocol/proto/encodeRequests.ts";
import type { KeyValue, PutRequest } from "../../src/protocol/proto/kv.ts";
import type { Caller } from "../load/caller.ts";
import type { LoadTask } from "../load/loadTask.ts";
import {
  callOnce,
  encodeIncrement,
  inParallel,
  keysUnder,
  paths,
  putRequest,
  range,
  verify,
  wellFormed,
  writer,
} from "../load/requests.ts";
import type { Recorder } from "../load/scenarios/scenario.ts";
import { Watchers } from "../load/watchers.ts";
import { chargeDeletion, type WriteMeter } from "../load/writeMeter.ts";
import { watchRowOf } from "../result.ts";
import type { KeySetSpec } from "./workload.ts";
import { latest, scrambledZipfian } from "./zipfian.ts";

/** Temporary keys sort after the permanent ones, which are the only ones that reads select. */
const firstTemporary = 1e11;
const keyDigits = 12;
const loadPageKeys = 1_000;
const loadBytesInFlight = 4 << 20;

interface Parts {
  readonly task: Pick<LoadTask, "scope" | "generators">;
  /** Without a recorder, the set has no watchers. */
  readonly recorder?: Recorder;
}

/** Keys are identified by number. */
export class KeySet {
  readonly directory: string;
  readonly watchers: Watchers | undefined;
  /** Temporary keys that `delete` may remove. */
  readonly deletable: number[] = [];
  readonly locked = new Set<number>();
  /** All keys below this number exist. */
  count: number;
  /** The latest revision that this set has seen. */
  revision = 0;

  readonly #spec: KeySetSpec;
  readonly #meter: WriteMeter | undefined;
  readonly #initialCount: number;
  readonly #random: Prng;
  readonly #latest = latest();
  readonly #value: Buffer;
  /** The revision of the last acknowledged write to each permanent key. */
  readonly #revisions: number[];
  /** The highest acknowledged value of each counter. */
  readonly #counters = new Map<number, bigint>();
  /** Later inserts use these keys, because reads select only keys below the first gap. */
  readonly #failedInserts: number[] = [];
  #nextPermanentKey: number;
  #nextTemporaryKey = firstTemporary;

  constructor(spec: KeySetSpec, directory: string, random: Prng, { task, recorder }: Parts) {
    this.#spec = spec;
    this.#meter = task.scope.meter;
    this.#random = random;
    this.directory = directory;

    this.count = Math.ceil(spec.count / task.generators);
    this.#nextPermanentKey = this.count;
    this.#initialCount = this.count;
    this.#revisions = Array<number>(this.count).fill(0);
    // The first selection takes time in proportion to the keys, so it precedes the measurement.
    if (spec.distribution === "latest") this.#latest(0, this.count);
    this.#value = randomBytes(spec.valueSize[1]);

    if (recorder === undefined || spec.watchers === 0) return;
    const row = watchRowOf(spec.name);
    const record = (ms: number): void => recorder.recordAs(row, ms);
    this.watchers = new Watchers(spec.watchers, { record, fail: recorder.fail.bind(recorder) });
  }

  /** Removes the keys that an earlier run added, writes the missing ones and opens the watchers. */
  async prepare(caller: Caller, watchCallers: readonly Caller[]): Promise<void> {
    const all = keysUnder(this.directory);
    const added = { ...all, key: this.key(this.count), prevKv: false };
    let pageStart: Uint8Array | undefined = added.key;
    while (this.#meter && pageStart) {
      const { kvs, more } = await range(caller, {
        ...all,
        key: pageStart,
        keysOnly: true,
        limit: loadPageKeys,
      });
      for (const { key } of kvs) chargeDeletion(this.#meter, key, 0);
      pageStart = more ? kvs.at(-1)?.key : undefined;
    }
    await callOnce(caller, paths.delete, encodeDeleteRangeRequest(writer, added));

    for (let from = 0; from < this.count; from += loadPageKeys) {
      const page = { key: this.key(from), rangeEnd: this.key(from + loadPageKeys), keysOnly: true };
      for (const { key, modRevision } of (await range(caller, page)).kvs) {
        this.observe(Number(asBuffer(key).subarray(-keyDigits).toString()), modRevision);
      }
    }

    const width = Math.min(200, Math.ceil(loadBytesInFlight / this.#value.length));
    await inParallel(this.count, width, async (n) => {
      if (this.revisionOf(n) === 0) this.observe(n, await this.#write(caller, n));
    });

    this.revision = (await range(caller, { key: this.key(0) })).header.revision;
    await this.watchers?.open(watchCallers, { ...all, prevKv: this.#spec.prevKv });
  }

  /** Selects an existing key. */
  pick(): number {
    const { distribution } = this.#spec;
    if (distribution === "uniform") return this.#random.integer(this.count);
    const uniform = this.#random.bits32() / 2 ** 32;
    return distribution === "latest"
      ? this.#latest(uniform, this.count)
      : scrambledZipfian(uniform, this.#initialCount);
  }

  async insert(caller: Caller): Promise<void> {
    let n = this.#failedInserts.pop();
    if (n === undefined) {
      n = this.#nextPermanentKey;
      this.#nextPermanentKey++;
    }

    await this.put(caller, n).catch((error: Error) => {
      this.#failedInserts.push(n);
      throw error;
    });
  }

  newTemporary(): number {
    return this.#nextTemporaryKey++;
  }

  key(n: number): Buffer {
    return Buffer.from(this.directory + `${n}`.padStart(keyDigits, "0"));
  }

  /** A counter is outside the set's directory, so that reads and watchers do not see it. */
  counterKey(n: number): Buffer {
    return Buffer.from(`${this.directory.slice(0, -1)}-counters/${n}`);
  }

  revisionOf(n: number): number {
    return this.#revisions[n] ?? 0;
  }

  /** The request's value is valid only until the next call. */
  putRequest(n: number, lease?: LeaseId): PutRequest {
    const [min, max] = this.#spec.valueSize;
    this.#value.writeUInt32BE(n >>> 0);
    const value = this.#value.subarray(0, min + this.#random.integer(max - min + 1));
    return putRequest(this.key(n), value, lease);
  }

  async put(caller: Caller, n: number, lease?: LeaseId): Promise<void> {
    const sentMs = performance.now();
    const before = this.revision;
    const revision = await this.#write(caller, n, lease);
    verify(revision > before, "a write did not advance the revision");
    this.acknowledge(n, revision, sentMs);
  }

  async increment(caller: Caller, n: number): Promise<void> {
    const before = this.#counters.get(n) ?? 0n;
    const reply = await callOnce(caller, paths.increment, encodeIncrement(this.counterKey(n)));
    const { header, value } = wellFormed(decodeIncrementResponse(reply));

    const highest = this.#counters.get(n) ?? 0n;
    verify(value > before && value !== highest, "an increment was lost");
    if (value > highest) this.#counters.set(n, value);
    this.revision = Math.max(this.revision, header.revision);
  }

  async delete(caller: Caller, n: number): Promise<void> {
    const sentMs = performance.now();
    const request = { key: this.key(n), rangeEnd: new Uint8Array(), prevKv: false };
    const reply = await callOnce(caller, paths.delete, encodeDeleteRangeRequest(writer, request));
    const { deleted, header } = wellFormed(decodeDeleteRangeResponse(reply));
    verify(deleted === 1, "a key is missing");
    this.acknowledge(n, header.revision, sentMs);
  }

  /** Records a successful write, which the watchers must receive. */
  acknowledge(n: number, revision: number, sentMs: number): void {
    this.observe(n, revision);
    this.watchers?.expect(revision, sentMs);
  }

  observe(n: number, revision: number): void {
    this.revision = Math.max(this.revision, revision);
    if (n < firstTemporary) this.#revisions[n] = Math.max(this.revisionOf(n), revision);
    while (this.revisionOf(this.count) > 0) this.count++;
  }

  /** @throws unless `kv` is key `n` with a value that was written to it. */
  check(n: number, kv: KeyValue | undefined): KeyValue {
    verify(kv !== undefined && equalBytes(kv.key, this.key(n)), "a key is missing");
    const isComplete = kv.value.length >= this.#spec.valueSize[0];
    verify(isComplete && asBuffer(kv.value).readUInt32BE() === n, "a read returned a wrong value");
    return kv;
  }

  async #write(caller: Caller, n: number, lease?: LeaseId): Promise<number> {
    const request = encodePutRequest(writer, this.putRequest(n, lease));
    const reply = await callOnce(caller, paths.put, request);
    return wellFormed(decodePutResponse(reply)).header.revision;
  }
}

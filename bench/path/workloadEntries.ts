// The entries that a workload's writes put into the log. No client waits for a response, so the
// revision that a conditional transaction expects is counted here. The benchmark checks the count.

import { unreachable } from "../../src/base/assert.ts";
import type { LeaseId } from "../../src/base/brand.ts";
import { emptyBytes } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import {
  encodeDeleteRangeRequest,
  encodePutRequest,
} from "../../src/protocol/proto/encodeRequests.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import { BatchBuilder, CommandKind } from "../../src/state/apply/command.ts";
import { encodeIncrement, writer } from "../load/requests.ts";
import { newScope, reserveLeases } from "../load/scope.ts";
import { KeySet } from "../workloads/keySet.ts";
import { encodeSwap, leaseReuse } from "../workloads/operations.ts";
import {
  type OperationSpec,
  readOnlyTypes,
  type Workload,
  weightedChoice,
} from "../workloads/workload.ts";
import { type Entries, origin, type WatchedKeys } from "./entries.ts";

/** No lease expires, because that is the leader's work. */
const ttlSec = 3_600;

export class WorkloadEntries implements Entries {
  readonly initialKeys: number;
  readonly watched: readonly WatchedKeys[];
  revision = 1;
  readonly #builder = new BatchBuilder();
  readonly #scope = newScope();
  readonly #sets: ReadonlyMap<string, KeySet>;
  readonly #choose: () => OperationSpec;
  readonly #missingKeys: Generator<readonly [KeySet, number], undefined>;
  #sharedLease: { readonly id: LeaseId; keys: number } | undefined;

  constructor({ name, keys, operations }: Workload, seed: number) {
    const random = new Prng(seed);
    const parts = { task: { scope: this.#scope, generators: 1 } };
    const directoryOf = (set: string): string => `${name}/${set}/`;
    this.#sets = new Map(
      keys.map((spec) => [spec.name, new KeySet(spec, directoryOf(spec.name), random, parts)]),
    );

    this.initialKeys = keys.reduce((sum, { count }) => sum + count, 0);
    this.watched = keys.map((spec) => ({ ...spec, directory: directoryOf(spec.name) }));
    this.#missingKeys = iterateKeys(this.#sets.values());

    const writes = operations.filter(({ type }) => !readOnlyTypes.includes(type));
    this.#choose = weightedChoice(writes, random);
  }

  next(operations: number): Uint8Array {
    for (let i = 0; i < operations; i++) {
      const missing = this.#missingKeys.next().value;
      if (missing === undefined) this.#add(this.#choose());
      else this.#put(...missing);
    }
    return this.#builder.finish(origin);
  }

  /** Adds the commands that the requests of workloads/operations.ts cause. */
  #add({ type, keys, ttlMs }: OperationSpec): void {
    const set = this.#sets.get(keys) ?? unreachable("the key set was validated");
    if (type === "put" || type === "read-modify-write") {
      this.#put(set, set.pick());
    } else if (type === "insert") {
      this.#put(set, set.count);
    } else if (type === "compare-and-swap") {
      this.#swap(set, set.pick());
    } else if (type === "increment") {
      this.#builder.add(CommandKind.increment, encodeIncrement(set.counterKey(set.pick())));
      this.revision++;
    } else if (type === "create") {
      this.#create(set, ttlMs !== undefined);
    } else if (type === "delete") {
      this.#delete(set, set.deletable.pop() ?? this.#put(set, set.newTemporary()));
    } else if (type === "register") {
      this.#register(set);
    } else {
      this.#lock(set);
    }
  }

  #create(set: KeySet, isLeased: boolean): void {
    const n = this.#swap(set, set.newTemporary(), isLeased ? this.#leaseForKey() : undefined);
    if (!isLeased) set.deletable.push(n);
  }

  #register(set: KeySet): void {
    const id = this.#grant();
    this.#delete(set, this.#put(set, set.newTemporary(), id));
    this.#builder.add(CommandKind.leaseRevoke, encodeLeaseIdRequest(writer, { id }));
  }

  /** A temporary key with a lease stands for the lock. */
  #lock(set: KeySet): void {
    const lock = this.#swap(set, set.newTemporary(), this.#leaseForKey());
    this.#put(set, set.pick());
    this.#delete(set, lock);
  }

  #put(set: KeySet, n: number, lease?: LeaseId): number {
    this.#builder.add(CommandKind.put, encodePutRequest(writer, set.putRequest(n, lease)));
    this.#recordChange(set, n);
    return n;
  }

  #swap(set: KeySet, n: number, lease?: LeaseId): number {
    this.#builder.add(CommandKind.txn, encodeSwap(set.putRequest(n, lease), set.revisionOf(n)));
    this.#recordChange(set, n);
    return n;
  }

  #delete(set: KeySet, n: number): void {
    const request = { key: set.key(n), rangeEnd: emptyBytes, prevKv: false };
    this.#builder.add(CommandKind.deleteRange, encodeDeleteRangeRequest(writer, request));
    this.#recordChange(set, n);
  }

  #recordChange(set: KeySet, n: number): void {
    this.revision++;
    set.observe(n, this.revision);
  }

  #leaseForKey(): LeaseId {
    if (this.#sharedLease === undefined || this.#sharedLease.keys >= leaseReuse.keysMax) {
      this.#sharedLease = { id: this.#grant(), keys: 0 };
    }
    this.#sharedLease.keys++;
    return this.#sharedLease.id;
  }

  #grant(): LeaseId {
    const id = reserveLeases(this.#scope);
    this.#builder.add(CommandKind.leaseGrant, encodeLeaseGrantRequest(writer, { id, ttlSec }));
    return id;
  }
}

function* iterateKeys(sets: Iterable<KeySet>): Generator<readonly [KeySet, number], undefined> {
  for (const set of sets) {
    for (let n = 0; n < set.count; n++) yield [set, n];
  }
}

// Members that have applied the same entries hold the same replicated records. A member is also
// compared after it has loaded its store or a snapshot, which reveals a change that was applied but
// not stored.
//
// The history ID and the times of revisions have their own checkers.
import type { MemberId } from "../../base/brand.ts";
import type { Applier } from "../../state/apply/applier.ts";
import {
  finalizeDigest,
  mixInteger,
  mixWord,
  recordDigest,
} from "../../state/mvcc/checksums/digest.ts";
import { Violation } from "./violation.ts";

const name = "equalState";

/** For each part of the state, a number that changes with any of its records. */
const parts = {
  revision: ({ revision }) => revision,
  keys: ({ store }) => store.stateHash(),
  compaction: ({ store }) => store.compactedRevision,
  leases: ({ lessor }) =>
    sumDigests(lessor.all(), ({ id, ttlSec, remainingSec, changedIndex }) =>
      numbersDigest(id, ttlSec, remainingSec, changedIndex, lessor.keyCountOf(id)),
    ),
  members: ({ members }) =>
    sumDigests(members.all(), ({ id, logId, name, peerUrls, clientUrls }) =>
      recordDigest(`${id}`, logId, name, `${peerUrls}`, `${clientUrls}`),
    ),
  "removed members": ({ members }) => sumDigests(members.removedIds(), numbersDigest),
  memberships: ({ members }) =>
    sumDigests(members.configurations, ({ index, membership: { voters, outgoing, learners } }) =>
      [voters, outgoing, learners].reduce<number>(
        (digest, ids) => mixWord(digest, sumDigests(ids, numbersDigest)),
        index,
      ),
    ),
  "last membership changes": ({ members }) =>
    sumDigests(members.all(), ({ id }) => {
      const { incarnation = 0, sequence = 0 } = members.lastChange(id) ?? {};
      return numbersDigest(id, incarnation, sequence);
    }),
  "last batches": (state) =>
    sumDigests(state.lastBatches(), ({ member, incarnation, sequence }) =>
      numbersDigest(member, incarnation, sequence),
    ),
  alarms: ({ alarms }) =>
    sumDigests(alarms.list(), ({ memberId, kind }) => numbersDigest(memberId, kind)),
  "users and roles": ({ auth }) =>
    numbersDigest(0n, Number(auth.isEnabled), auth.revision, auth.digest, auth.tokens.count),
  settings: ({ config, store }) =>
    numbersDigest(0n, store.featureLevel, config.version, config.digest),
  "quota use": ({ store }) =>
    sumDigests(store.quotas.all, ({ prefix, keys, usedBytes, countedEpoch }) =>
      recordDigest(prefix, keys, usedBytes, countedEpoch),
    ),
} satisfies Record<string, (state: Applier) => number>;

const partList = Object.entries(parts);

/** The result does not depend on the order, which a restart can change. */
function sumDigests<T>(records: Iterable<T>, computeDigest: (record: T) => number): number {
  let sum = 0;
  for (const record of records) sum = (sum + computeDigest(record)) >>> 0;
  return sum;
}

function numbersDigest(id: bigint, ...values: readonly number[]): number {
  const idDigest = mixWord(mixWord(0, Number(id >> 32n)), Number(BigInt.asIntN(32, id)));
  return finalizeDigest(values.reduce(mixInteger, idDigest));
}

export class EqualState {
  /** The first member that was seen at each applied index. A turn may skip indexes. */
  readonly #known: ({ readonly id: MemberId; readonly values: readonly number[] } | undefined)[] =
    [];
  /** The index at which each state was last compared. */
  readonly #comparedIndexes = new WeakMap<Applier, number>();

  record(id: MemberId, state: Applier): void {
    const { applied } = state;
    if (this.#comparedIndexes.get(state) === applied) return;
    this.#comparedIndexes.set(state, applied);

    const values = partList.map(([, read]) => read(state));
    this.#known[applied] ??= { id, values };
    const known = this.#known[applied];
    const differences = partList.flatMap(([part], i) =>
      values[i] === known.values[i] ? [] : `${part} (${values[i]} and ${known.values[i]})`,
    );
    if (differences.length === 0) return;

    throw new Violation(
      name,
      `at entry ${applied}, m${id} and m${known.id} differ in: ${differences.join(", ")}`,
    );
  }
}

// Streams a member's activity as samples of bounded size at a fixed interval, regardless of load.
// Without a reader there is no timer and no observer.

import type { StreamCall, StreamHandler } from "../../api/call.ts";
import { sliceToLatin1, utf8Bytes } from "../../base/bytes.ts";
import type { Histogram } from "../../base/collections/histogram.ts";
import { type EtcdError, errTooManyRequests } from "../../base/errors.ts";
import { type Account, SharedBudget } from "../../base/memory/sharedBudget.ts";
import type { Clock } from "../../base/ports.ts";
import { differingParts } from "../../member/agreement/stateChecks.ts";
import type { Member } from "../../member/member.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { clientOf } from "../../member/requester.ts";
import {
  type ActivitySample,
  type KeyChange,
  type Sum,
  sampleMs,
} from "../../protocol/inspect/protocol.ts";
import type { Access } from "../../state/auth/access.ts";
import { isTombstone, StoredHead } from "../../state/mvcc/rows/row.ts";
import { buildRaftView, Probe } from "./probe.ts";

/** The limit of open dashboards per member. Beyond it, the client with the most loses one. */
export const readersMax = 64;
export const changesPerSampleMax = 12;
/** Changes of longer keys are left out of the sample. */
const sampledKeyBytesMax = 1_024;
/** The names of the alarms, indexed by etcd's numbers. */
const alarmNames = ["NONE", "NOSPACE", "CORRUPT"];

export interface ActivityParts {
  readonly member: Member;
  readonly clock: Clock;
  readonly link: Pick<PeerLink, "route">;
  /** Syncs of the log since the member's start. */
  readonly syncSec: Histogram;
  /** Returns how long the member has been the leader, or undefined if it is not the leader. */
  readonly leaderForMs?: () => number | undefined;
}

export class Activity {
  readonly #parts: ActivityParts;
  readonly #readers = new Map<StreamCall, { readonly access: Access; readonly place: Account }>();
  readonly #places = new SharedBudget(readersMax);
  #timer: NodeJS.Timeout | undefined;
  #stopObserving: (() => void) | undefined;
  #sampledRevision = 0;
  #sampledSyncSec: Sum = { total: 0, count: 0 };

  constructor(parts: ActivityParts) {
    this.#parts = parts;
  }

  open(call: StreamCall, access: Access): StreamHandler {
    const place = this.#places.open({
      group: clientOf({ call, user: access.userName }).group,
      reclaim: () => this.#reject(call, errTooManyRequests),
    });

    const rejection = access.existingUser() ?? (place.take(1) ? undefined : errTooManyRequests);
    if (rejection !== undefined) {
      place.close();
      call.fail(rejection);
    } else {
      if (this.#readers.size === 0) this.#start();
      this.#readers.set(call, { access, place });
    }
    return { onMessage() {}, onHalfClose() {}, onDrain() {}, onCancel: () => this.#leave(call) };
  }

  #start(): void {
    const { member, clock } = this.#parts;
    const probe = new Probe(member.id, clock);
    this.#stopObserving = member.internals.observe(probe);
    this.#sampledRevision = 0;
    this.#takeSyncs();
    this.#scheduleSample(probe);
  }

  /** All members sample at the same times of day, so that their indexes can be compared. */
  #scheduleSample(probe: Probe): void {
    // The delay is 0.5 to 1.5 intervals, since a timer may be a little early or late.
    const delayMs = 1.5 * sampleMs - ((Date.now() + sampleMs / 2) % sampleMs);
    this.#timer = setTimeout(() => this.#sample(probe), delayMs);
  }

  #reject(call: StreamCall, error: EtcdError): void {
    call.fail(error);
    this.#leave(call);
  }

  #leave(call: StreamCall): void {
    this.#readers.get(call)?.place.close();
    this.#readers.delete(call);
    if (this.#readers.size > 0) return;
    clearTimeout(this.#timer);
    this.#stopObserving?.();
  }

  #sample(probe: Probe): void {
    this.#scheduleSample(probe);

    const full = this.#take(probe);
    for (const [call, { access }] of this.#readers) {
      // Permissions are checked for each sample, since they may change while the page is open.
      const rejection = access.existingUser();
      if (rejection !== undefined) {
        this.#reject(call, rejection);
      } else if (call.backlogBytes === 0) {
        // A reader that lags misses samples, so that none queue up.
        call.write(utf8Bytes(JSON.stringify(seenBy(access, full))));
      }
    }
  }

  #take(probe: Probe): Omit<ActivitySample, "isRoot"> {
    const { member, link } = this.#parts;
    const peers = member.service.members().filter(({ id }) => id !== member.id);
    const { quota, spaceForecasts, conflict, historyDifferences, stateComparisons } =
      member.internals.numbers();
    const { bytes, usedBytes } = quota;
    const differences = [
      ...[...historyDifferences].map(([id, { index }]) => ({ peer: id.toString(16), index })),
      ...[...stateComparisons].flatMap(([id, comparison]) =>
        differingParts(comparison).map((part) => ({ peer: id.toString(16), part })),
      ),
    ];
    const { leader, historyId, isOutOfMemory, isAtDiskReserve, isDiskShort } =
      member.service.status();
    const alarms = member.service.alarms();
    const listAlarmMembers = (name: string): string[] =>
      alarms
        .filter(({ kind }) => alarmNames[kind] === name)
        .map(({ memberId }) => memberId.toString(16));

    return {
      leader: leader.toString(16),
      historyId,
      slowedClients: member.internals.slowedClients.list(),
      leaderForMs: this.#parts.leaderForMs?.(),
      storage: {
        obstacle: member.internals.writeObstacle,
        usedBytes,
        quotaBytes: Number.isFinite(bytes) ? bytes : undefined,
        diskLimitBytes: spaceForecasts.find(({ name }) => name === "disk")?.bytes,
        isAtDiskReserve,
        isDiskShort,
        isOutOfMemory,
      },
      routes: Object.fromEntries(peers.map(({ id }) => [id.toString(16), link.route?.(id)])),
      raft: buildRaftView(member),
      revision: member.internals.applier.revision,
      roster: member.service.members().map(({ id, name, clientUrls, isLearner }) => ({
        id: id.toString(16),
        name,
        clientUrls,
        isLearner,
      })),
      alarms: [...new Set(alarms.map(({ kind }) => alarmNames[kind] ?? `${kind}`))],
      noSpaceRaisers: listAlarmMembers("NOSPACE"),
      corruptMembers: listAlarmMembers("CORRUPT"),
      agreement: { isIsolated: member.service.isIsolated, differences, conflict },
      flights: probe.takeFlights(),
      work: { ...probe.takeBatches(), syncMs: this.#takeSyncs() },
      changes: this.#takeChanges(),
    };
  }

  #takeSyncs(): Sum {
    const { sum, counts } = this.#parts.syncSec;
    const reported = this.#sampledSyncSec;
    const count = counts.reduce((all, some) => all + some, 0);
    this.#sampledSyncSec = { total: sum, count };
    return { total: (sum - reported.total) * 1000, count: count - reported.count };
  }

  /**
   * Reads the end of the history instead of watching, which would cost something for each write.
   */
  #takeChanges(): KeyChange[] {
    const { store } = this.#parts.member.internals.applier;
    const reported = Math.max(this.#sampledRevision, store.compactedRevision);
    const main = Math.max(reported, store.revision - changesPerSampleMax) + 1;
    this.#sampledRevision = store.revision;
    if (main > store.revision) return [];

    const changes: KeyChange[] = [];
    const head = new StoredHead();
    let rows = 0;
    store.history({ main, sub: 0 }, (revision, _sub, stored) => {
      head.read(stored);
      const { bytes, from, to } = head.key;
      if (to - from <= sampledKeyBytesMax) {
        changes.push({
          key: sliceToLatin1(bytes, from, to),
          revision,
          isDeleted: isTombstone(stored),
        });
      }
      rows++;
      return rows < changesPerSampleMax;
    });
    return changes;
  }
}

function seenBy(access: Access, sample: Omit<ActivitySample, "isRoot">): ActivitySample {
  const guard = access.guard();
  const mayRead = ({ key }: KeyChange): boolean => !guard({ from: key, to: `${key}\0` });
  const isRoot = !access.root();
  const visible = { ...sample, changes: sample.changes.filter(mayRead), isRoot };
  return isRoot ? visible : { ...visible, slowedClients: [] };
}

// A watcher is cancelled as compacted, and a progress request is ignored, only if the client
// lagged: it started in the past, it stopped reading, or its member needed a snapshot or completed
// a restore.
import type { WatchId } from "../../protocol/proto/watch.ts";
import type { SimMember } from "../simMember.ts";
import { check } from "./violation.ts";

const name = "watches";
const pollUs = 200_000;

/** Observes one stream on the member's side. */
export class WatchLag {
  readonly #member: SimMember;
  /** Start revisions of all watchers. */
  readonly #startRevisions = new Map<WatchId, number>();
  readonly #upToDate = new Set<WatchId>();
  #applier: SimMember["applier"];
  #historyId: string | undefined;
  #isStalled = false;
  #pendingProgress = 0;

  constructor(member: SimMember) {
    this.#member = member;
    this.#applier = member.applier;
    this.#historyId = member.applier?.historyId;
  }

  get isProgressPending(): boolean {
    return this.#pendingProgress > 0;
  }

  onCreate(id: WatchId, start: number): void {
    this.#noticeSnapshot();
    this.#startRevisions.set(id, start);
    this.#pendingProgress = 0;
    if (!this.#isStalled && (start === 0 || start > this.#revision)) this.#upToDate.add(id);
  }

  onCancel(id: WatchId): void {
    this.#startRevisions.delete(id);
    this.#upToDate.delete(id);
  }

  setStalled(isStalled: boolean): void {
    this.#isStalled = isStalled;
    this.#onLag();
  }

  onProgressRequest(): void {
    this.#noticeSnapshot();
    const isDue = [...this.#startRevisions].every(
      ([id, start]) => this.#upToDate.has(id) && start <= this.#revision + 1,
    );
    if (!isDue || this.#startRevisions.size === 0) return;

    this.#pendingProgress++;
    this.#member.later(pollUs, () => this.#checkProgress());
  }

  onProgress(id: WatchId | undefined): void {
    this.#noticeSnapshot();
    if (id === undefined && this.#pendingProgress > 0) this.#pendingProgress--;

    if (this.#isStalled) return;
    for (const each of id === undefined ? this.#startRevisions.keys() : [id]) {
      this.#upToDate.add(each);
    }
  }

  onCompacted(id: WatchId): void {
    this.#noticeSnapshot();
    check(
      !this.#upToDate.has(id),
      name,
      () => `m${this.#member.id} cancels watcher ${id}, whose client kept up`,
    );
    this.onCancel(id);
  }

  get #revision(): number {
    return this.#member.applier?.revision ?? 0;
  }

  #checkProgress(): void {
    this.#noticeSnapshot();
    if (!this.isProgressPending) return;

    const isWorking = this.#member.member?.internals.hub.isCatchingUp === true;
    check(isWorking, name, () => `m${this.#member.id} ignores a progress request`);
    this.#member.later(pollUs, () => this.#checkProgress());
  }

  #noticeSnapshot(): void {
    const { applier } = this.#member;
    // A raised revision arrives together with the history ID, and precedes the first write.
    const isRaised = this.#historyId !== applier?.historyId && this.#member.isRestored;
    if (this.#applier !== applier || isRaised) this.#onLag();

    this.#applier = applier;
    this.#historyId = applier?.historyId;
  }

  #onLag(): void {
    this.#upToDate.clear();
    this.#pendingProgress = 0;
  }
}

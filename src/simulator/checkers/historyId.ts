// A cluster has a history ID before its first write, and keeps it on all members and across
// restarts and snapshots. A restored cluster raises its revision at the same time.
import type { MemberId } from "../../base/brand.ts";
import type { Applier } from "../../state/apply/applier.ts";
import { Violation } from "./violation.ts";

const name = "historyId";

export class HistoryIdChecker {
  #historyId: string | undefined;

  record(id: MemberId, { historyId, revision, restored }: Applier): void {
    if (historyId === undefined) {
      if (revision > 1) throw new Violation(name, `m${id} has revision ${revision} and no ID`);
      return;
    }

    this.#historyId ??= historyId;
    if (historyId !== this.#historyId) {
      throw new Violation(name, `m${id} has the ID ${historyId}, not ${this.#historyId}`);
    }
    if (restored?.revision === revision) {
      throw new Violation(name, `m${id} has not raised its restored revision`);
    }
  }
}

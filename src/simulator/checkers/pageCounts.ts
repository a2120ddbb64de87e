// Each page of a list at a past revision counts the keys from its start to the end of the range.
import { fromLatin1 } from "../../base/bytes.ts";
import type { Store } from "../../state/mvcc/store.ts";
import { listRequest } from "../clients/requests.ts";
import { readStep } from "../features.ts";
import type { History } from "./history.ts";
import { check } from "./violation.ts";

/** The list is read this many revisions in the past, unless those are compacted. */
const revisionsBack = 8;
/** Each page starts this many keys after the previous one, so that it needs several steps. */
const keysPerPage = readStep.keys + 1;

export function checkPageCounts(store: Store, history: History): void {
  const revision = Math.max(1, store.compactedRevision, store.revision - revisionsBack);
  const keys = history.liveKeys({ from: "", to: "\xff", revision }).sort();
  // The filter passes no key, so that the check reads no row and leaves the caches as they are.
  const request = {
    ...listRequest(revision),
    rangeEnd: fromLatin1("\xff"),
    limit: 1,
    minModRevision: revision + 1,
  };

  for (let at = 0; at < keys.length; at += keysPerPage) {
    const key = keys[at] ?? "";
    const steps = store.read.steps({ ...request, key: fromLatin1(key) }, revision);
    while (steps.step(readStep, [])) {}
    check(
      steps.count === keys.length - at,
      "pageCounts",
      () => `the page from ${key} at ${revision} counts ${steps.count}, not ${keys.length - at}`,
    );
  }
}

// Implements `ConfigView` with a member's components.

import type { Components } from "./components.ts";
import type { ConfigView } from "./service.ts";

export const createConfigView = ({
  ports,
  state,
  effective,
  counters,
  maintenance,
}: Components): ConfigView => ({
  get replicated() {
    return state.current.config;
  },
  get overrides() {
    return effective.overrides;
  },
  history() {
    const { store, revisionTimes } = state.current;
    const oldest = Math.max(1, store.compactedRevision);
    const timeMs = revisionTimes.timeOf(oldest);
    const nowMs = ports.wallClock?.nowMs();
    return {
      historyRevisions: store.revision - oldest,
      historyMs: timeMs && nowMs ? Math.max(1, Math.round(nowMs - timeMs)) : 0,
      earlyCompactions: counters.earlyCompactions,
    };
  },
  shortages: () => maintenance.capacity.shortages(),
  whenCounted: (done) => maintenance.quotaCounter.whenCounted(done),
});

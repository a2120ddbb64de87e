// What the API sees of the settings and quotas on this member. Nothing here checks permissions.
import type { SettingOverride } from "../protocol/proto/configCodec.ts";
import type { ClusterConfig } from "../state/config/clusterConfig.ts";
import type { Components } from "./components.ts";

export interface ConfigView {
  /** As applied on this member. Do not keep it beyond the current turn. */
  readonly replicated: Pick<ClusterConfig, "version" | "settings" | "values" | "quotas">;
  /** See `EffectiveSettings`. */
  readonly overrides: readonly SettingOverride[];
  /** See config.proto. */
  history(): Readonly<Record<"historyRevisions" | "historyMs" | "earlyCompactions", number>>;
  /** Calls back, perhaps within the call, when the use of all quotas is current, or after two seconds. */
  whenCounted(done: () => void): void;
}

export const configViewOf = ({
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
    const [timeMs, nowMs] = [revisionTimes.timeOf(oldest), ports.wallClock?.nowMs()];
    return {
      historyRevisions: store.revision - oldest,
      historyMs: timeMs && nowMs ? Math.max(1, Math.round(nowMs - timeMs)) : 0,
      earlyCompactions: counters.earlyCompactions,
    };
  },
  whenCounted: (done) => maintenance.quotaCounter.whenCounted(done),
});

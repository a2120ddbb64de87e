// Overrides for a seed's configuration. They are plain values, so that they can cross threads.

import { noFeatures } from "./features.ts";
import { type SeedConfig, withoutConflicts } from "./seedConfig.ts";

type GroupName = "network" | "disk" | "faults" | "load" | "operator" | "features";

/** Features that it does not name are off. */
export type Focus = Partial<Omit<SeedConfig, GroupName>> & {
  readonly [Name in GroupName]?: Partial<SeedConfig[Name]>;
};

export function withFocus(drawn: SeedConfig, focus: Focus | undefined): SeedConfig {
  if (focus === undefined) return drawn;
  return withoutConflicts({
    ...drawn,
    ...focus,
    network: { ...drawn.network, ...focus.network },
    disk: { ...drawn.disk, ...focus.disk },
    faults: { ...drawn.faults, ...focus.faults },
    load: { ...drawn.load, ...focus.load },
    operator: { ...drawn.operator, ...focus.operator },
    features: { ...noFeatures, ...focus.features },
  });
}

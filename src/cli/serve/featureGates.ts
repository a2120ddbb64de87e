// --feature-gates, which replaces some flags in etcd 3.6.

import { parseBool } from "../flags/values.ts";
import { ConfigError } from "./configError.ts";
import type { Settings } from "./settings.ts";

/** Gates without effect here have the reason as their value. */
const gates: Readonly<Record<string, "served" | string>> = {
  InitialCorruptCheck: "served",
  CompactHashCheck: "served",
  StopGRPCServiceOnDefrag: "members serve during a defragmentation",
  TxnModeWriteWithSharedBuffer: "transactions copy no buffers",
  LeaseCheckpoint: "it is always on",
  LeaseCheckpointPersist: "it is always on",
  SetMemberLocalAddr: "calls to members leave by the address that the system chooses",
  FastLeaseKeepAlive: "it is always on",
  PriorityRequest: "leases end in time whatever waits",
  AllAlpha: "served",
  AllBeta: "served",
};

/**
 * @returns the values by name.
 * @throws {ConfigError} for an unknown name, as in etcd.
 */
export function featureGates(settings: Settings): ReadonlyMap<string, boolean> {
  const flag = "feature-gates";
  const said = new Map<string, boolean>();
  for (const part of settings.list(flag)) {
    const [, name = "", value] = /^([^=]*)(?:=(.*))?$/.exec(part) ?? [];
    const use = Object.hasOwn(gates, name) ? gates[name] : undefined;
    if (use === undefined) throw new ConfigError(`unrecognized feature gate: ${name}`);
    if (value === undefined) throw new ConfigError(`missing bool value for ${name}`);
    const isOn = parseBool(value);
    if (isOn === undefined) throw settings.refusal(flag, `true or false for ${name}`);
    said.set(name, isOn);
    if (use !== "served") {
      settings.warnings.push(`${settings.placeOf(flag)}: ${name} changes nothing: ${use}`);
    }
  }
  // Both checks are in the stage alpha.
  if (said.get("AllAlpha") === true) {
    for (const name of ["InitialCorruptCheck", "CompactHashCheck"]) {
      if (!said.has(name)) said.set(name, true);
    }
  }
  return said;
}

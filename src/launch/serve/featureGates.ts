// --feature-gates, which replaces some flags in etcd 3.6.

import { ConfigError } from "../../base/configError.ts";
import { parseBool } from "../../commandLine/flags/serverValues.ts";
import type { ServeSettings } from "../settings/settings.ts";

/** Gates without effect here have the reason as their value. */
const gates: Readonly<Record<string, "served" | string>> = {
  InitialCorruptCheck: "served",
  CompactHashCheck: "served",
  StopGRPCServiceOnDefrag: "members keep serving during defragmentation",
  TxnModeWriteWithSharedBuffer: "transactions do not copy buffers",
  LeaseCheckpoint: "it is always on",
  LeaseCheckpointPersist: "it is always on",
  SetMemberLocalAddr: "the operating system chooses the source address",
  FastLeaseKeepAlive: "it is always on",
  PriorityRequest: "lease expiry always has priority",
  AllAlpha: "served",
  AllBeta: "served",
};

/**
 * @returns the values by name.
 * @throws {ConfigError} for an unknown name, as in etcd.
 */
export function featureGates(settings: ServeSettings): ReadonlyMap<string, boolean> {
  const flag = "feature-gates";
  const given = new Map<string, boolean>();
  for (const part of settings.list(flag)) {
    const [, name = "", value] = /^([^=]*?)\s*(?:=\s*(.*))?$/.exec(part.trim()) ?? [];
    const use = Object.hasOwn(gates, name) ? gates[name] : undefined;
    if (use === undefined) throw new ConfigError(`unrecognized feature gate: ${name}`);
    if (value === undefined) throw new ConfigError(`missing bool value for ${name}`);
    const isOn = parseBool(value);
    if (isOn === undefined) throw settings.invalid(flag, `true or false for ${name}`);

    given.set(name, isOn);
    if (use !== "served") {
      settings.warnings.push(`${settings.sourceOf(flag)}: ${name} is ignored: ${use}`);
    }
  }

  // Both checks are in the stage alpha.
  if (given.get("AllAlpha") === true) {
    for (const name of ["InitialCorruptCheck", "CompactHashCheck"]) {
      if (!given.has(name)) given.set(name, true);
    }
  }
  return given;
}

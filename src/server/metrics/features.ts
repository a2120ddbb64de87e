// The feature gates of etcd 3.7, with what this member does: most cannot be switched here.
import type { MetricsText } from "../../telemetry/metricsText.ts";

/** The settings behind the gates that can be switched. */
interface GatedChecks {
  readonly atStart: boolean;
  readonly compactedEveryMs: number;
}

export function writeFeatures(text: MetricsText, checks: GatedChecks | undefined): void {
  const gates = [
    ["AllAlpha", "ALPHA", false],
    ["AllBeta", "BETA", false],
    ["CompactHashCheck", "ALPHA", (checks?.compactedEveryMs ?? 0) > 0],
    ["FastLeaseKeepAlive", "BETA", true],
    ["InitialCorruptCheck", "ALPHA", checks?.atStart === true],
    ["LeaseCheckpoint", "ALPHA", true],
    ["LeaseCheckpointPersist", "ALPHA", true],
    ["PriorityRequest", "ALPHA", false],
    ["SetMemberLocalAddr", "ALPHA", false],
    ["StopGRPCServiceOnDefrag", "ALPHA", false],
    ["TxnModeWriteWithSharedBuffer", "BETA", true],
  ] as const;

  text.gauges(
    "etcd_server_feature_enabled",
    "1 if the member behaves as etcd does with this feature gate. Only InitialCorruptCheck and CompactHashCheck can be switched.",
    gates.map(([name, stage, isOn]) => [{ name, stage }, Number(isOn)]),
  );
}

// Families about the time that requests take.

import type { Histogram } from "../../base/collections/histogram.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { Durations } from "../../state/apply/requestCounters.ts";
import type { Labels, MetricsText, Series } from "../../telemetry/metricsText.ts";

/** etcd's names of requests, and similar ones for commands that etcd does not have. */
const commandNames: Readonly<Record<number, string>> = {
  [CommandKind.put]: "Put",
  [CommandKind.deleteRange]: "DeleteRange",
  [CommandKind.txn]: "Txn",
  [CommandKind.compact]: "Compaction",
  [CommandKind.leaseGrant]: "LeaseGrant",
  [CommandKind.leaseRevoke]: "LeaseRevoke",
  [CommandKind.leaseCheckpoint]: "LeaseCheckpoint",
  [CommandKind.leaseExpire]: "LeaseExpire",
  [CommandKind.memberPublish]: "ClusterMemberAttrSet",
  [CommandKind.alarm]: "Alarm",
  [CommandKind.authenticated]: "Called",
  [CommandKind.auth]: "Auth",
  [CommandKind.downgrade]: "DowngradeInfoSet",
  [CommandKind.verifyRestore]: "VerifyRestore",
  [CommandKind.raiseRevision]: "RaiseRevision",
  [CommandKind.raiseLevel]: "RaiseLevel",
  [CommandKind.setting]: "Setting",
  [CommandKind.quota]: "Quota",
  [CommandKind.quotaCounts]: "QuotaCounts",
  [CommandKind.fence]: "Fence",
  [CommandKind.fenceAcknowledgement]: "FenceAcknowledgement",
  [CommandKind.increment]: "Increment",
} satisfies Record<CommandKind, string>;

/** Two kinds never share a name, which would repeat a series. */
const nameOf = (kind: number): string => commandNames[kind] ?? `Command${kind}`;

export function writeApply(text: MetricsText, { counters }: MemberNumbers): void {
  const name = "etcd_server_apply_duration_seconds";
  const help = "Seconds to apply a command; commands applied together share their time.";
  const series = [...counters.applySec].flatMap(([kind, durations]) =>
    bySuccess({ version: "v3", op: nameOf(kind) }, durations),
  );
  text.histograms(name, help, series);
}

export function writeRequests(text: MetricsText, { counters: { requests } }: MemberNumbers): void {
  text.histograms(
    "etcd_server_range_duration_seconds",
    "Seconds to read a range outside a transaction, or a part of a stream.",
    bySuccess({}, requests.rangeReads),
  );

  const request = "etcd_server_request_duration_seconds";
  const help =
    "Request latency in seconds; all writes of a batch are timed from the first. Changes to users and roles have the type Auth.";
  text.histograms(request, help, [
    ...bySuccess({ type: "Range" }, requests.ranges),
    ...bySuccess({ type: "ReadonlyTxn" }, requests.readOnlyTxns),
    ...[...requests.commands].flatMap(([kind, durations]) =>
      bySuccess({ type: nameOf(kind) }, durations),
    ),
  ]);

  const { turn, event, control, progress } = requests.watchSec;
  const sends = [
    ["watch_stream_duration", "the events of a turn to all watchers", turn],
    ["watch_stream_duration_per_event", "one event, as the mean of a turn", event],
    ["control_stream_duration", "a watch creation or cancellation response", control],
    ["progress_duration", "a progress notification", progress],
  ] as const;
  for (const [part, what, histogram] of sends) {
    const name = `etcd_debugging_server_watch_send_loop_${part}_seconds`;
    text.histogram(name, `Seconds to send ${what}.`, histogram);
  }
}

const bySuccess = (
  labels: Labels,
  { done, rejected }: Pick<Durations, "done" | "rejected">,
): Series<Histogram>[] => [
  [{ ...labels, success: "true" }, done],
  [{ ...labels, success: "false" }, rejected],
];

// Families about the time that requests take.

import type { Histogram } from "../../base/histogram.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { Labels, MetricsText } from "./text.ts";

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
} satisfies Record<CommandKind, string>;

/** Two kinds never share a name, which would repeat a series. */
const nameOf = (kind: number): string => commandNames[kind] ?? `Command${kind}`;

export function writeApply(text: MetricsText, { counters }: MemberNumbers): void {
  if (counters.applySec.size === 0) return;
  const name = "etcd_server_apply_duration_seconds";
  const help = "Seconds to apply a command; commands applied together share their time.";
  text.family(name, "histogram", help);
  for (const [kind, durations] of counters.applySec) {
    const op = ["op", nameOf(kind)] as const;
    writeBySuccess(text, name, [["version", "v3"], op], durations);
  }
}

export function writeRequests(text: MetricsText, { counters: { requests } }: MemberNumbers): void {
  const range = "etcd_server_range_duration_seconds";
  text.family(
    range,
    "histogram",
    "Seconds to read a range outside a transaction, or a part of a stream.",
  );
  writeBySuccess(text, range, [], requests.rangeReads);
  const request = "etcd_server_request_duration_seconds";
  const help =
    "Request latency in seconds; all writes of a batch are timed from the first. Changes to users and roles have the type Auth.";
  text.family(request, "histogram", help);
  writeBySuccess(text, request, [["type", "Range"]], requests.ranges);
  writeBySuccess(text, request, [["type", "ReadonlyTxn"]], requests.readOnlyTxns);
  for (const [kind, durations] of requests.commands) {
    writeBySuccess(text, request, [["type", nameOf(kind)]], durations);
  }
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

function writeBySuccess(
  text: MetricsText,
  name: string,
  labels: Labels,
  { done, rejected }: { readonly done: Histogram; readonly rejected: Histogram },
): void {
  text.buckets(name, [...labels, ["success", "true"]], done);
  text.buckets(name, [...labels, ["success", "false"]], rejected);
}

// The screen of `top`: members, alarms and the load.

import { slowedText } from "../../admin/metrics/slowedClients.ts";
import { alignedLines } from "../../admin/text/columns.ts";
import { hexId, quoted } from "../../admin/text/goText.ts";
import type { MemberStatus } from "../../admin/top/member.ts";
import type { Trend } from "../../admin/top/samples.ts";
import { maxOf } from "../../base/collections/extremes.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { durationText } from "../../base/time/duration.ts";
import type { ClusterLoad } from "../../protocol/inspect/loadReport.ts";
import { loadLines, loadOrders, type Size, sortedLoad } from "./loadScreen.ts";

interface ReachableRow {
  readonly endpoint: string;
  readonly status: MemberStatus;
  readonly trend: Trend;
}

export type Row =
  ReachableRow | { readonly endpoint: string; readonly status: undefined; readonly reason: string };

export interface View {
  readonly rows: readonly Row[];
  readonly alarms: readonly string[];
  /** The load of the cluster, if any member reports its load. */
  readonly load?: ClusterLoad | undefined;
  /** Replaces `load` on request: writes per second by prefix, in descending order. */
  readonly prefixes: readonly { readonly prefix: string; readonly perSec: number }[] | undefined;
}

interface Column {
  readonly title: string;
  /** Returns a row's sort key. Without it, the rows cannot be sorted by this column. */
  readonly order?: (row: ReachableRow) => number;
  text(row: ReachableRow, indexMax: number): string;
}

const countText = (count: number): string => count.toFixed(0);
const msText = (sec: number): string => `${(1_000 * sec).toFixed(1)} ms`;

/** A column of numbers that sorts the highest first, and shows a dash for an unknown one. */
function numberColumn(
  title: string,
  measure: (row: ReachableRow) => number,
  format = countText,
): Column {
  return {
    title,
    order: (row) => -measure(row) || 0,
    text: (row) => (Number.isFinite(measure(row)) ? format(measure(row)) : "-"),
  };
}

const columns: readonly Column[] = [
  { title: "ID", text: ({ status }) => hexId(status.id) },
  { title: "ROLE", text: ({ status }) => status.role },
  { title: "VERSION", text: ({ status }) => status.version },
  { title: "TERM", text: ({ status }) => `${status.term}` },
  { title: "INDEX", text: ({ status }) => `${status.index}` },
  {
    title: "LAG",
    order: ({ status }) => status.applied,
    text: ({ status }, indexMax) => `${Math.max(0, indexMax - status.applied)}`,
  },
  numberColumn("CALLS/S", ({ trend }) => trend.perSec("grpc_server_handled_total")),
  numberColumn("READ", ({ status }) => status.readMs / 1_000, msText),
  numberColumn("SIZE", ({ status }) => status.sizeBytes, sizeText),
  { title: "USED", text: ({ status }) => sizeText(status.usedBytes) },
];

const requests = "etcd_server_request_duration_seconds";
const waitingCommands = "quorlet_pending_commands";

/** The columns of the second table, which lists only members that run Quorlet. */
const ownColumns: readonly Column[] = [
  numberColumn("REQUESTS/S", ({ trend }) => trend.perSec(`${requests}_count`)),
  numberColumn("LATENCY", ({ trend }) => trend.mean(requests), msText),
  numberColumn("BATCH", ({ trend }) => trend.mean("quorlet_batch_commands")),
  numberColumn(
    "WAITING",
    ({ trend }) => trend.value(waitingCommands) + trend.value("quorlet_pending_reads"),
  ),
  numberColumn(
    "LOOP",
    ({ trend }) => trend.value('quorlet_event_loop_delay_seconds{quantile="1"}'),
    msText,
  ),
  numberColumn("UNFLUSHED", ({ trend }) => trend.value("quorlet_unflushed_bytes"), sizeText),
  numberColumn("SLOW WATCHERS", ({ trend }) => trend.value("quorlet_watch_behind")),
  numberColumn("FULL IN", estimateFullInMs, durationText),
];

/** A store whose history will be compacted first is not expected to fill. */
function estimateFullInMs({ trend }: ReachableRow): number {
  if (trend.value("quorlet_early_compaction_expected") === 1) return Infinity;
  return 1_000 * Math.round(trend.value("quorlet_quota_reached_seconds"));
}

/** Columns for sorting; "" is the order of the endpoints. */
export const sortNames: readonly string[] = [
  "",
  ...columns.flatMap(({ title, order }) => (order ? [title.toLowerCase()] : [])),
  ...Object.keys(loadOrders),
];

const unlimited: Size = { width: Number.POSITIVE_INFINITY, height: Number.POSITIVE_INFINITY };

export function screenLines(
  { rows, alarms, load, prefixes }: View,
  sortBy: string,
  { width, height }: Size = unlimited,
): readonly string[] {
  const order = columns.find(({ title }) => title.toLowerCase() === sortBy)?.order;
  const reachable = rows.filter((row) => row.status !== undefined);
  if (order !== undefined) reachable.sort((a, b) => order(a) - order(b));

  const unreachableRows = rows.filter((row) => row.status === undefined);
  const own = reachable.filter(({ status }) => status.samples.values.has(waitingCommands));
  const errors = reachable.flatMap(({ endpoint, status }) =>
    [...status.errors, ...status.slowedClients.slice(0, slowedClientsShown).map(slowedText)].map(
      (error) => `${endpoint}: ${error}`,
    ),
  );

  const lines = [
    ...fittedTable(columns, reachable, width),
    ...unreachableRows.map(({ endpoint, reason }) => `${endpoint}  unreachable: ${reason}`),
  ];
  if (own.length > 0) lines.push("", ...fittedTable(ownColumns, own, width));
  if (alarms.length + errors.length > 0) lines.push("", ...alarms, ...errors);
  if (prefixes) lines.push("", "WRITES/S  PREFIX", ...prefixes.map(prefixLine));
  if (load === undefined) return lines;

  for (const { endpoint, status } of reachable) {
    if (status.load === undefined) lines.push(`The load below does not include ${endpoint}.`);
  }
  const rest = { width, height: height - lines.length };
  return [...lines, ...loadLines(sortedLoad(load, sortBy), rest)];
}

/** Only each member's most recent ones are shown, so that the load tables stay on the screen. */
const slowedClientsShown = 3;

/** Columns that a narrow terminal omits, least important first. */
const optionalTitles = [
  "VERSION",
  "ID",
  "USED",
  "INDEX",
  "TERM",
  "UNFLUSHED",
  "BATCH",
  "LOOP",
  "SLOW WATCHERS",
];

function fittedTable(
  all: readonly Column[],
  rows: readonly ReachableRow[],
  width: number,
): readonly string[] {
  let shown = all;
  for (const optional of optionalTitles) {
    if (tableLines(shown, rows).every(({ length }) => length <= width)) break;
    shown = shown.filter(({ title }) => title !== optional);
  }
  return tableLines(shown, rows).map((line) => line.slice(0, width));
}

function tableLines(shown: readonly Column[], rows: readonly ReachableRow[]): readonly string[] {
  const indexMax = maxOf([0, ...rows.map(({ status }) => status.index)]);
  const head = ["ENDPOINT", ...shown.map(({ title }) => title)];
  const cells = rows.map((row) => [row.endpoint, ...shown.map(({ text }) => text(row, indexMax))]);
  return alignedLines([head, ...cells]);
}

/** Control characters of keys are escaped. */
const prefixLine = ({ prefix, perSec }: { prefix: string; perSec: number }): string =>
  `${perSec.toFixed(1).padStart(8)}  ${quoted(prefix).slice(1, -1)}`;

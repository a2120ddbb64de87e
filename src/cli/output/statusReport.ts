// The output of `endpoint status`, with the columns of etcdctl 3.5 or 3.7.

import { headerOf, type MethodResult } from "../../admin/connection/callMethod.ts";
import { hexId } from "../../admin/text/goText.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import type { Message } from "../../protocol/proto/message.ts";
import { fieldLine, headerLines } from "./fieldLines.ts";
import type { Report } from "./report.ts";

export interface EndpointResult extends MethodResult {
  readonly endpoint: string;
}

interface Column {
  readonly title: string;
  readonly isOnlyIn37?: true;
  text(status: Message): string;
}

const size = (status: Message, field: string): string => sizeText(status.number(field), 1000);
const downgradeTarget = (status: Message): string =>
  status.part("downgradeInfo")?.text("targetVersion") ?? "";
const isDowngrading = (status: Message): boolean =>
  status.part("downgradeInfo")?.flag("enabled") ?? false;

function unusedPercentage(status: Message): string {
  const bytes = status.number("dbSize");
  return `${bytes === 0 ? 0 : 100 - Math.floor((status.number("dbSizeInUse") * 100) / bytes)}%`;
}

/** The columns after the endpoint. */
const columns: readonly Column[] = [
  { title: "ID", text: (status) => hexId(headerOf(status).memberId) },
  { title: "version", text: (status) => status.text("version") },
  { title: "storage version", isOnlyIn37: true, text: (status) => status.text("storageVersion") },
  { title: "db size", text: (status) => size(status, "dbSize") },
  { title: "in use", isOnlyIn37: true, text: (status) => size(status, "dbSizeInUse") },
  { title: "percentage not in use", isOnlyIn37: true, text: unusedPercentage },
  { title: "quota", isOnlyIn37: true, text: (status) => size(status, "dbSizeQuota") },
  { title: "is leader", text: (status) => `${status.id("leader") === headerOf(status).memberId}` },
  { title: "is learner", text: (status) => `${status.flag("isLearner")}` },
  { title: "raft term", text: (status) => `${status.id("raftTerm")}` },
  { title: "raft index", text: (status) => `${status.id("raftIndex")}` },
  { title: "raft applied index", text: (status) => `${status.id("raftAppliedIndex")}` },
  { title: "errors", text: (status) => status.texts("errors").join(", ") },
  { title: "downgrade target version", isOnlyIn37: true, text: downgradeTarget },
  { title: "downgrade enabled", isOnlyIn37: true, text: (status) => `${isDowngrading(status)}` },
];

export function statusReport(results: readonly EndpointResult[], isVersion37: boolean): Report {
  const shown = columns.filter(({ isOnlyIn37 }) => isVersion37 || !isOnlyIn37);
  const rows = results.map(({ endpoint, message }) => [
    endpoint,
    ...shown.map(({ text }) => text(message)),
  ]);

  return {
    simple: () => rows.map((row) => row.join(", ")),
    table: () => ({ head: ["endpoint", ...shown.map(({ title }) => title)], rows }),
    fields: () =>
      results.flatMap((result) => [
        ...commonFields(result),
        ...(isVersion37 ? fieldsOf37(result.message) : []),
        "",
      ]),
    json: () => results.map(({ endpoint, message }) => ({ Endpoint: endpoint, Status: message })),
  };
}

/** The fields that etcdctl 3.5 lacks are last, so that its lines keep their numbers. */
const commonFields = ({ endpoint, message }: EndpointResult): readonly string[] => [
  ...headerLines(headerOf(message)),
  fieldLine("Version", message.text("version")),
  fieldLine("DBSize", message.id("dbSize")),
  fieldLine("Leader", message.id("leader")),
  fieldLine("IsLearner", message.flag("isLearner")),
  fieldLine("RaftIndex", message.id("raftIndex")),
  fieldLine("RaftTerm", message.id("raftTerm")),
  fieldLine("RaftAppliedIndex", message.id("raftAppliedIndex")),
  `"Errors" : [${message.texts("errors").join(" ")}]`,
  fieldLine("Endpoint", endpoint),
  fieldLine("DBSizeInUse", message.id("dbSizeInUse")),
  fieldLine("DBSizeQuota", message.id("dbSizeQuota")),
];

/** These are not printed by default, because scripts search the output for "Version". */
const fieldsOf37 = (status: Message): readonly string[] => [
  fieldLine("StorageVersion", status.text("storageVersion")),
  fieldLine("DowngradeTargetVersion", downgradeTarget(status)),
  fieldLine("DowngradeEnabled", isDowngrading(status)),
];

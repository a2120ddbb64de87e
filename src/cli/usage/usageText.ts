// Formats a usage report for a terminal.

import { alignedLines, shortened } from "../../admin/text/columns.ts";
import { nameText } from "../../admin/usage/nameText.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { size } from "../../protocol/config/values.ts";
import { type QuotaStatus, quotaShare } from "../../protocol/proto/configCodec.ts";
import {
  type KeyUsage,
  prefixTree,
  type UsageCounts,
  type UsageReport,
  unlistedUsage,
} from "../../protocol/usage/report.ts";
import type { Table } from "../output/report.ts";

/** A name is not shortened below this, however narrow the terminal is. */
const nameWidthMin = 16;

const countText = (count: number): string => count.toLocaleString("en");

export function prefixTable(report: UsageReport): Table {
  const ifHistory = (text: string): string => (report.hasHistory ? text : "-");
  const buildRow = (counts: UsageCounts, name: string): string[] => [
    countText(counts.keys),
    sizeText(counts.liveBytes),
    ifHistory(sizeText(counts.historyBytes)),
    ifHistory(countText(counts.revisions)),
    name,
  ];

  const rows = prefixTree(report).map((prefix) =>
    buildRow(prefix, "  ".repeat(prefix.depth - 1) + nameText(prefix.name)),
  );
  const rest = unlistedUsage(report);
  if (rows.length > 0 && rest.revisions > 0) rows.push(buildRow(rest, "(other keys)"));
  rows.push(buildRow(report.total, "(total)"));
  return { head: ["KEYS", "LIVE", "HISTORY", "REVISIONS", "PREFIX"], rows };
}

/** @param columns the width of the terminal, to which names are shortened; undefined for none. */
export function usageLines(report: UsageReport, columns: number | undefined): string[] {
  const { hasHistory, omittedPrefixes, largestKeys, mostRewrittenKeys } = report;
  const keyTable = (title: string, keys: readonly KeyUsage[]): Table => ({
    head: ["VERSION", "LIVE", "HISTORY", "REVISIONS", title],
    rows: keys.map(({ name, isTruncated, version, liveBytes, historyBytes, revisions }) => [
      version === 0 ? "deleted" : countText(version),
      sizeText(liveBytes),
      hasHistory ? sizeText(historyBytes) : "-",
      hasHistory ? countText(revisions) : "-",
      nameText(name) + (isTruncated ? "…" : ""),
    ]),
  });
  const tables = [
    prefixTable(report),
    keyTable("LARGEST KEYS", largestKeys),
    keyTable("MOST REWRITTEN KEYS", mostRewrittenKeys),
  ].filter(({ rows }) => rows.length > 0);

  // The tables share the widths of their columns.
  const allRows = tables.flatMap(({ head, rows }) => [head, ...rows]);
  const allLines = fittedLines(allRows, columns);
  const [prefixes = [], ...keys] = tables.map(({ rows }) => allLines.splice(0, 1 + rows.length));
  if (omittedPrefixes > 0) {
    const subject = omittedPrefixes === 1 ? "prefix is" : "prefixes are";
    prefixes.push(`${countText(omittedPrefixes)} smaller ${subject} not listed; see --limit.`);
  }
  const quotas = report.quotas ? [quotaLines(report.quotas, columns)] : [];
  return [...prefixes, ...[...quotas, ...keys].flatMap((lines) => ["", ...lines])];
}

export function quotaTable(quotas: readonly QuotaStatus[]): Table {
  const rows = quotas.map((quota) => {
    // The limit appears as it was set, and the row's sizes in the same kind of unit.
    const limit = quota.bytesMax > 0 ? ` of ${size.format(quota.bytesMax)}` : "";
    const base = /[kMGT]B$/.test(limit) ? 1000 : 1024;
    return [
      `${Math.floor(100 * quotaShare(quota))}%`,
      quota.isCounting ? "counting" : sizeText(quota.dataBytes, base),
      sizeText(quota.usedBytes, base) + limit,
      countText(quota.keys) + (quota.keysMax > 0 ? ` of ${countText(quota.keysMax)}` : ""),
      nameText(quota.prefix),
    ];
  });
  return { head: ["USED", "DATA", "WITH OVERHEAD", "KEYS", "QUOTA"], rows };
}

/** @param columns as in `usageLines`. */
export function quotaLines(quotas: readonly QuotaStatus[], columns: number | undefined): string[] {
  if (quotas.length === 0) return [];

  const { head, rows } = quotaTable(quotas);
  return fittedLines([head, ...rows], columns);
}

/** Aligns the numbers to the right, and shortens the name at the end of each row to fit. */
function fittedLines(rows: Table["rows"], columns: number | undefined): string[] {
  const numberRows = rows.map((row) => row.slice(0, -1));
  return alignedLines(numberRows, Infinity).map((numbers, at) => {
    const nameWidth = Math.max(nameWidthMin, (columns ?? Infinity) - numbers.length - 2);
    return `${numbers}  ${shortened(rows[at]?.at(-1) ?? "", nameWidth)}`;
  });
}

// The lower part of the screen of `top`: clients, prefixes, slow requests and lagging watchers.

import { alignedLines, truncated } from "../../admin/text/columns.ts";
import { quoted } from "../../admin/text/goText.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import { withPrefix } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import type { ClusterLoad, Load } from "../../protocol/inspect/loadReport.ts";
import type { Table } from "../output/report.ts";

/** The maximum number of rows in a table, if the terminal has space for them. */
const rowsMax = 10;

export const loadOrders: Readonly<Record<string, keyof Load>> = {
  reads: "readsPerSec",
  writes: "writesPerSec",
  rejected: "rejectedPerSec",
  bytes: "bytesPerSec",
  watchers: "watchers",
  leases: "leases",
};

/** Keeps the order by share unless `sortBy` is one of `loadOrders`. */
export function sortedLoad(load: ClusterLoad, sortBy: string): ClusterLoad {
  const measure = loadOrders[sortBy];
  if (measure === undefined) return load;
  const descending = (a: Load, b: Load): number => b[measure] - a[measure];
  return {
    ...load,
    clients: load.clients.toSorted(descending),
    prefixes: load.prefixes.toSorted(descending),
  };
}

interface LoadTable extends Table {
  /** How many of the leftmost columns are aligned to the right. */
  readonly numberColumns: number;
}

export interface Size {
  readonly width: number;
  readonly height: number;
}

export function loadLines(load: ClusterLoad, { width, height }: Size): readonly string[] {
  const tables = buildTables(load).filter(({ rows }) => rows.length > 0);
  if (tables.length === 0) return ["", "No requests, watchers or leases."];

  const counts = rowCounts(tables, height);
  return tables
    .flatMap(({ head, rows, numberColumns }, i) => [
      "",
      ...alignedLines([head, ...rows.slice(0, counts[i])], numberColumns),
    ])
    .map((line) => truncated(line, width));
}

function buildTables(load: ClusterLoad): readonly LoadTable[] {
  const loadHead = ["READS/S", "WRITES/S", "REJECTED/S", "BYTES/S", "WATCHERS", "LEASES"];
  const moreLeases = load.hasAllLeases ? "" : "+";
  return [
    {
      head: [...loadHead, load.isRoot ? "CLIENT" : "CLIENT (root sees all)"],
      numberColumns: loadHead.length,
      rows: load.clients.map((row) => [...loadCells(row, moreLeases), escaped(row.client)]),
    },
    {
      head: [...loadHead, "PREFIX"],
      numberColumns: loadHead.length,
      rows: load.prefixes.map((row) => [...loadCells(row), keyText(row.prefix) || allKeys]),
    },
    {
      head: ["BEHIND", "WAITS FOR", "LAGGING WATCHER", "KEYS"],
      numberColumns: 1,
      rows: load.lagging.map(({ revisionsBehind, isBlocked, client, keys }) => [
        `${revisionsBehind} rev`,
        isBlocked ? "client" : "member",
        escaped(client ?? "-"),
        rangeText(keys),
      ]),
    },
    {
      head: ["SLOWEST", "AGO", "REQUEST", "CLIENT", "KEYS"],
      numberColumns: 2,
      rows: load.slowest.map(({ durationMs, ageMs, method, client, keys, error }) => {
        const range = keys ? rangeText(keys) : "-";
        return [
          `${durationMs.toFixed(durationMs < 100 ? 1 : 0)} ms`,
          `${Math.round(ageMs / 1_000)}s`,
          escaped(method.slice(method.indexOf("/") + 1)),
          escaped(client ?? "-"),
          error === undefined ? range : `${range} (${escaped(error)})`,
        ];
      }),
    },
  ];
}

const allKeys = "(all keys)";

const loadCells = (load: Load, moreLeases = ""): readonly string[] => [
  rateText(load.readsPerSec),
  rateText(load.writesPerSec),
  rateText(load.rejectedPerSec),
  sizeText(Math.round(load.bytesPerSec)),
  `${load.watchers}`,
  `${load.leases}${moreLeases}`,
];

const rateText = (perSec: number): string => perSec.toFixed(perSec > 0 && perSec < 10 ? 1 : 0);

/** Control characters of keys and user names must not reach the terminal. */
const escaped = (text: string | Uint8Array): string => quoted(text).slice(1, -1);
const keyText = (key: string): string => escaped(fromLatin1(key));

function rangeText({ from, to }: Interval): string {
  if (to === `${from}\0`) return keyText(from);
  if (to === undefined && from <= "\0") return allKeys;
  if (to === withPrefix(from).to) return `${keyText(from)}*`;
  return `${keyText(from)} .. ${keyText(to ?? "")}`.trimEnd();
}

/** Gives each table one row, and then one more in turn while there are free lines. */
function rowCounts(tables: readonly LoadTable[], height: number): readonly number[] {
  const counts = tables.map(() => 1);
  // A table also has a blank line and a head.
  let freeLines = height - 3 * tables.length;

  for (let count = 2; count <= rowsMax; count++) {
    for (const [i, { rows }] of tables.entries()) {
      if (rows.length >= count && freeLines > 0) {
        counts[i] = count;
        freeLines--;
      }
    }
  }
  return counts;
}

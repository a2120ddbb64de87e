// Checks every cell of an answer's table against the points that its headings name.
import assert from "node:assert/strict";
import type { Table } from "../../../bench/report/table.ts";
import type { Experiment, Point } from "./experiment.ts";
import {
  assertFigure,
  assertNumber,
  divide,
  type Figure,
  findPoint,
  hasFailed,
  hasWarning,
  median,
  parse,
  type Ratio,
  selectMainFigure,
} from "./truth.ts";

const columnFigures: Readonly<Record<string, Figure>> = {
  "ops/s": "throughput",
  "p50 ms": "p50 latency",
  "p99 ms": "p99 latency",
  "CPU µs": "CPU time",
};

export function checkTable(experiment: Experiment, { head, rows }: Table): void {
  const { own, peers } = experiment;
  const shown = new Set<Point>();

  for (const [name, ...cells] of rows) {
    const [label, mark] = parse(name, /^(.+?)(?: (FAILED|!))?$/);
    const point = findPoint(experiment, label);
    const peer = peers[own.indexOf(point)];
    shown.add(point);

    assert.equal(mark, selectMark(point, peer));
    assert.equal(cells.length, head.length - 1);
    for (const [at, cell] of cells.entries()) {
      const heading = head[at + 1] ?? "";
      if (peer) checkPeerCell(heading, cell, point, peer);
      else checkCell(experiment, heading, cell, point);
    }
  }

  assert.equal(shown.size, own.length, "every point has a line");
}

/** Beside a peer, the last column reports the failures. */
function selectMark(point: Point, peer: Point | undefined): string | undefined {
  const points = peer ? [point, peer] : [point];
  if (points.some(hasFailed)) return peer ? undefined : "FAILED";
  return points.some(hasWarning) ? "!" : undefined;
}

function checkCell(experiment: Experiment, heading: string, cell: string, point: Point): void {
  const columnFigure = columnFigures[heading];
  if (columnFigure !== undefined) {
    assertNumber(cell, median(point, columnFigure));
    return;
  }
  if (heading === "spread") {
    const rates = point.runs.map(({ perSec }) => perSec);
    const range = Math.max(...rates) - Math.min(...rates);
    assertNumber(cell.replace("%", ""), (100 * range) / median(point, "throughput"));
    return;
  }

  const [isLatency, divisor, label] = parse(heading, /^(p99 )?ratio to (\S+ \S+) for (.+)$/);
  const figure = isLatency ? "p99 latency" : "throughput";
  const baseline = findPoint(experiment, label);
  assert.equal(figure, selectMainFigure(experiment));
  assert.ok(!hasFailed(baseline));
  assertFigure(divisor, baseline, figure);

  if (point === baseline) assert.equal(cell, "1");
  else if (hasFailed(point)) assert.equal(cell, "-");
  else assertRatio(cell, divide(point, baseline, figure));
}

function checkPeerCell(heading: string, cell: string, point: Point, peer: Point): void {
  const [, server, unit = ""] = /^(quorlet|etcd) (.+)$/.exec(heading) ?? [];
  const columnFigure = columnFigures[unit];
  if (columnFigure !== undefined) {
    const { dividendValue, divisorValue } = divide(point, peer, columnFigure);
    assertNumber(cell, server === point.server ? dividendValue : divisorValue);
    return;
  }

  const [name] = parse(heading, /^(p99|ops\/s) ratio of quorlet to etcd$/);
  if (hasFailed(point)) assert.equal(cell, hasFailed(peer) ? "both FAILED" : "FAILED");
  else if (hasFailed(peer)) assert.equal(cell, "peer FAILED");
  else assertRatio(cell, divide(point, peer, name === "p99" ? "p99 latency" : "throughput"));
}

function assertRatio(cell: string, ratio: Ratio): void {
  const [estimate, low, high] = parse(cell, /^([\d.]+)×(?: \(([\d.]+)-([\d.]+)\))?$/);
  assertNumber(estimate, ratio.estimate);
  assert.equal(low !== undefined, ratio.hasInterval);
  if (!ratio.hasInterval) return;

  assertNumber(low, ratio.low);
  assertNumber(high, ratio.high);
}

// The charts of a summary as one standalone SVG file, for a README.
import { maxOf } from "../../src/base/collections/extremes.ts";
import type { BenchResult } from "../result.ts";
import { summaryCharts } from "./charts.ts";
import { type Chart, chartWidth } from "./svg.ts";

const style = `
svg { --ink: #1b1f24; } text { fill: #57606a; font: 12px system-ui, sans-serif; }
.title { fill: #1b1f24; font-weight: 600; } .axis { stroke: #d8dce2; stroke-width: 1; }
`;

export function standaloneSvg(charts: readonly Chart[]): string {
  const size = `${chartWidth * charts.length} ${maxOf(charts.map(({ height }) => height))}`;
  const groups = charts.map(
    ({ body }, at) =>
      `<g transform="translate(${chartWidth * at})">${body.replaceAll("\n", "")}</g>`,
  );

  return `<svg viewBox="0 0 ${size}" role="img" xmlns="http://www.w3.org/2000/svg">
<style>${style}</style>
<rect width="100%" height="100%" fill="#fff"/>
${groups.join("\n")}
</svg>
`;
}

export function ratioPicture(results: readonly BenchResult[]): string {
  const charts = summaryCharts(results);
  if (charts.length > 0) return standaloneSvg(charts);
  throw new Error(
    "--picture requires a curve, a capacity search or a comparison of at least two sides",
  );
}

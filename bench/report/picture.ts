// A chart as a standalone SVG file, for a README.
import type { BenchResult } from "../result.ts";
import { summaryChart } from "./charts.ts";

const style = `
svg { --ink: #1b1f24; } text { fill: #57606a; font: 12px system-ui, sans-serif; }
.title { fill: #1b1f24; font-weight: 600; } .axis { stroke: #d8dce2; stroke-width: 1; }
`;

export const standaloneSvg = (chart: string): string =>
  `${chart.replace(">", `>\n<style>${style}</style>\n<rect width="100%" height="100%" fill="#fff"/>`)}\n`;

export function ratioPicture(results: readonly BenchResult[]): string {
  const chart = summaryChart(results);
  if (chart === "")
    throw new Error("--picture requires a capacity search or a comparison of at least two sides");
  return standaloneSvg(chart);
}

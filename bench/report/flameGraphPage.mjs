/*! Contains d3-flame-graph (Apache-2.0) and D3 (ISC, Copyright Mike Bostock); see LICENSES.txt in Quorlet's package. */
// Runs in the browser, and draws the flame graphs of an HTML report; see explanationHtml.ts.
import flamegraph from "d3-flame-graph";
import { select } from "d3-selection";

/** One hue for each top-level module. Node.js and native code are grey. */
function colourOf({ data: { file }, highlight }) {
  if (highlight) return "#fde047";
  if (file === "" || file.startsWith("node:")) return "#cbd0d6";
  const hue = [...file.split("/")[0]].reduce((sum, char) => 37 * sum + char.charCodeAt(0), 0) % 280;
  return `hsl(${80 + hue} 65% 78%)`;
}

const withValues = (node) => ({ ...node, value: node.us, children: node.children.map(withValues) });

for (const figure of document.querySelectorAll(".flame")) {
  const root = JSON.parse(figure.querySelector("script").textContent);
  const graph = figure.querySelector(".graph");
  const chart = flamegraph()
    .width(graph.clientWidth)
    .inverted(true)
    .sort(true)
    .transitionDuration(0)
    .setColorMapper(colourOf)
    .setSearchMatch(({ data }, text) => `${data.name} ${data.file}`.includes(text))
    .setLabelHandler(({ data: { name, file, us } }) =>
      [`${us} µs per operation, ${((100 * us) / root.us).toFixed(1)}%:`, name, file].join(" "),
    )
    .setSearchHandler(() => {})
    .setDetailsHandler((text) => {
      figure.querySelector(".details").textContent = text ?? "";
    });
  select(graph).datum(withValues(root)).call(chart);
  figure.querySelector("input").addEventListener("input", ({ target: { value } }) => {
    if (value === "") chart.clear();
    else chart.search(value);
  });
}

// Fills in the published figures. A page requests a block with a line such as
// `<!-- table: layers -->` or `<!-- commands: layers curve -->`, and ends it with `<!-- end -->`.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { readResults } from "../../../bench/compare.ts";
import { ratioPicture } from "../../../bench/report/picture.ts";
import { projectRoot } from "../../support/paths.ts";
import { isMeasurementName, measurements, resultPath } from "./measurements.ts";
import { figureTables } from "./tables.ts";

const block = /^<!-- (table|commands): (.+) -->\n[\s\S]*?^<!-- end -->$/gm;

/** The function that returns each file's text, by path. */
export const figureFiles: Readonly<Record<string, () => string>> = {
  "README.md": () => fillPage("README.md"),
  "src/docs/reference/performance.md": () => fillPage("src/docs/reference/performance.md"),
  "bench/results/curve.svg": () => ratioPicture(readResults(resultPath("curve"))),
  "bench/results/headline.svg": () => ratioPicture(readResults(resultPath("headline"))),
};

function fillPage(path: string): string {
  const page = readFileSync(join(projectRoot, path), "utf8");
  return page.replace(block, (_, kind: string, names: string) => {
    const text = kind === "table" ? renderTable(names) : renderCommands(names.split(" "));
    return `<!-- ${kind}: ${names} -->\n\n${text}\n<!-- end -->`;
  });
}

function renderTable(name: string): string {
  const render = figureTables[name];
  if (render === undefined) throw new Error(`unknown table "${name}"`);
  return render();
}

function renderCommands(names: readonly string[]): string {
  const lines = ["```sh"];
  for (const name of names) {
    if (!isMeasurementName(name)) throw new Error(`unknown measurement "${name}"`);
    for (const command of measurements[name].commands) lines.push(`npm run bench -- ${command}`);
  }

  lines.push("```", "");
  return lines.join("\n");
}

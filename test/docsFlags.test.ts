// The page of flags says what `--help` says; `npm test -- docs --rewrite` writes it anew.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { type EtcdFlag, flagNamed } from "../src/cli/serve/etcdFlags.ts";
import { type FlagGroup, flagGroups } from "../src/cli/serve/flagGroups.ts";
import { projectRoot } from "./support/paths.ts";

const path = join(projectRoot, "src/docs/reference/flags.md");
const head = `# Flags

Each is also a variable (\`--data-dir\` is \`ETCD_DATA_DIR\`) and a key of the configuration file
([how they go together](configure.md)). This page is made from what \`quorlet --help\` prints.
`;
const mootHead = `
## Ignored

These have nothing to do here, for the reason given; a warning says so.

`;

function row(name: string, text: string): string {
  const { fallback, use } = flagNamed(name) ?? assert.fail(`${name} is no flag`);
  const missing = use === "missing" ? " Not supported yet: only the default is accepted." : "";
  return `| \`--${name}\` | ${fallback === "" ? "" : `\`${fallback}\``} | ${text}${missing} |\n`;
}

function table({ flags }: Pick<FlagGroup, "flags">, isWanted: (use: EtcdFlag["use"]) => boolean) {
  const wanted = Object.entries(flags).filter(([name]) => isWanted(flagNamed(name)?.use ?? "moot"));
  if (wanted.length === 0) return "";
  return `| flag | default | |\n|---|---|---|\n${wanted.map(([name, text]) => row(name, text)).join("")}`;
}

function page(): string {
  const groups = flagGroups.map((group) => {
    const rows = table(group, (use) => use !== "moot");
    return rows === "" ? "" : `\n## ${group.title}\n\n${rows}`;
  });
  const all: FlagGroup["flags"] = Object.assign({}, ...flagGroups.map(({ flags }) => flags));
  return `${head}${groups.join("")}${mootHead}${table({ flags: all }, (use) => use === "moot")}`;
}

test("the page of flags is that of this version", () => {
  const wanted = page();
  if (process.env.QUORLET_REWRITE !== undefined) writeFileSync(path, wanted);
  assert.equal(readFileSync(path, "utf8"), wanted, "run: npm test -- docs --rewrite");
});

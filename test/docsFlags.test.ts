// The page of flags says what `--help` says; `npm test -- docs --rewrite` writes it anew.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { FlagTable } from "../src/cli/flags/flag.ts";
import { globalFlags } from "../src/cli/globals.ts";
import { devFlags, memberAliasFlags, serverFlagGroups } from "../src/cli/serve/flags.ts";
import { projectRoot } from "./support/paths.ts";

const path = join(projectRoot, "src/docs/reference/flags.md");
const head = `# Flags

This page is generated from the flag definitions. The sections before [quorlet dev](#quorlet-dev) list the server's flags,
which can also be set by [environment variables or a configuration file](configuration.md).
`;

function section([title, flags]: readonly [string, FlagTable]): string {
  const rows = Object.entries(flags).map(([name, { kind, choices, fallback, help }]) => {
    const value = choices?.map((choice) => `\`${choice}\``).join(", ") ?? kind;
    return `| \`--${name}\` | ${value} | ${fallback ? `\`${fallback}\`` : ""} | ${help} |\n`;
  });
  return `\n## ${title}\n\n| Flag | Value | Default | Description |\n|---|---|---|---|\n${rows.join("")}`;
}

const groups = {
  ...serverFlagGroups,
  "quorlet dev": devFlags,
  "quorlet member": memberAliasFlags,
  "Client commands": globalFlags,
};

test("the flag reference is up to date", () => {
  const wanted = head + Object.entries(groups).map(section).join("");
  if (process.env.QUORLET_REWRITE !== undefined) writeFileSync(path, wanted);
  assert.equal(readFileSync(path, "utf8"), wanted, "run: npm test -- docs --rewrite");
});

// Applies source maps to printed stack traces. Unlike --enable-source-maps, this costs nothing
// while tests pass, and lets member threads start from cached bytecode.

import { existsSync, readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { dirname, join } from "node:path";
import { unescape as unescapeUrl } from "node:querystring";

const builtPosition = /(?:file:\/\/|(?<![\w./-]))([\w.%/-]*\.build\/[\w./-]+\.c?js):(\d+):(\d+)/g;
const maps = new Map<string, SourceMap>();

export function withSourcePositions(text: string): string {
  return text.replace(builtPosition, (position, path: string, line: string, column: string) => {
    const file = unescapeUrl(path);
    if (!existsSync(`${file}.map`)) return position;
    const map = maps.get(file) ?? new SourceMap(JSON.parse(readFileSync(`${file}.map`, "utf8")));
    maps.set(file, map);
    const entry = map.findEntry(Number(line) - 1, Number(column) - 1);
    if (!("originalSource" in entry) || entry.originalSource === undefined) return position;
    const source = join(dirname(file), entry.originalSource);
    return `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}

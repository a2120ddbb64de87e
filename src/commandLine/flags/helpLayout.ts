// Lays out help text for a terminal of 80 columns.

import { maxOf } from "../../base/collections/extremes.ts";
import type { FlagTable } from "./flag.ts";

const columns = 80;
/** A longer term gets a line of its own. */
const termWidthMax = 28;

/** Breaks text between words, and indents all lines but the first. */
export function wrap(text: string, indent = 0): string {
  const line = new RegExp(`\\S.{0,${columns - indent - 1}}(?<!default:)(?= |$)|\\S+`, "g");
  return (text.match(line) ?? []).join(`\n${" ".repeat(indent)}`);
}

export function twoColumns(rows: readonly (readonly [term: string, text: string])[]): string {
  const indent = 4 + Math.min(termWidthMax, maxOf(rows.map(([term]) => term.length)));
  const start = (term: string): string =>
    term.length > termWidthMax ? `  ${term}\n${" ".repeat(indent)}` : `  ${term}`.padEnd(indent);
  return rows.map(([term, text]) => `${start(term)}${wrap(text, indent)}\n`).join("");
}

const placeholders = {
  bool: "",
  text: " STRING",
  integer: " N",
  duration: " DURATION",
  list: " LIST",
};

export function flagSection(title: string, flags: FlagTable): string {
  const rows = Object.entries(flags).map(([name, { kind, help, short, fallback, choices }]) => {
    const value = choices ? ` ${choices.join("|")}` : placeholders[kind];
    const text = fallback && fallback !== "false" ? `${help} (default: ${fallback})` : help;
    const shorthand = short ? `-${short}, ` : "";
    return [`${shorthand}--${name}${value}`, text] as const;
  });
  return `${wrap(title)}:\n${twoColumns(rows)}`;
}

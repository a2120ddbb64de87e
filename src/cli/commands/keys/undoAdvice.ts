// Tells the user how to undo a `del` that may have selected more keys than intended.

import { quoted } from "../../../admin/text/goText.ts";
import type { Call } from "../../command.ts";

/** @param revision the revision of the deletion. */
export function undoAdvice(call: Pick<Call, "line" | "commandText">, revision: number): string {
  const [key = "", end] = call.line.words;
  const range = end === undefined ? "all keys" : `all keys from ${quoted(key)} to ${quoted(end)}`;

  // The suggested revert selects the longest prefix that both ends of the range share.
  const keyCharacters = Array.from(key);
  const endCharacters = Array.from(end ?? "");
  const firstDifference = keyCharacters.findIndex((character, i) => character !== endCharacters[i]);
  const prefix = firstDifference < 0 ? key : keyCharacters.slice(0, firstDifference).join("");

  const flags = [`--prefix=${prefix}`, `--to-revision=${revision - 1}`, "--dry-run"];
  return `Warning: this has deleted ${range}.\nTo see what a revert would restore, run:\n  ${call.commandText("revert", ...flags)}`;
}

// Formats the name of a key or prefix in a usage report.
import { fromLatin1 } from "../../base/bytes.ts";
import { quoted } from "../text/goText.ts";

/**
 * Quotes a name that has special characters, or that could be mistaken for a label or an indent.
 */
export function nameText(latin1: string): string {
  const text = quoted(fromLatin1(latin1));
  return /\\|^"[ (]| "$/.test(text) ? text : text.slice(1, -1);
}

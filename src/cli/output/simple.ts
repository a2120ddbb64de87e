// The format "simple": lines for people and scripts.
import { joinBytes, utf8Bytes } from "../../base/bytes.ts";
import type { Report } from "./report.ts";

const lineEnd = utf8Bytes("\n");

/** Writes keys and values as unchanged bytes. */
export function printSimple({ simple }: Report): Uint8Array | undefined {
  if (simple === undefined) return undefined;
  const parts: Uint8Array[] = [];
  for (const line of simple()) {
    for (const part of typeof line === "string" || line instanceof Uint8Array ? [line] : line) {
      parts.push(typeof part === "string" ? utf8Bytes(part) : part);
    }
    parts.push(lineEnd);
  }
  return joinBytes(parts);
}

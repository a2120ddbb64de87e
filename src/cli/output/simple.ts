// The format "simple": lines for people and scripts.

import { isUint8Array } from "../../base/builtins.ts";
import { joinBytes } from "../../base/bytes.ts";
import { bytesOf } from "../byteStrings.ts";
import type { Report } from "./report.ts";

const lineEnd = bytesOf("\n");

/** Writes keys and values as unchanged bytes. */
export function printSimple({ simple }: Report): Uint8Array | undefined {
  if (simple === undefined) return undefined;
  const parts: Uint8Array[] = [];
  for (const line of simple()) {
    for (const part of typeof line === "string" || isUint8Array(line) ? [line] : line) {
      parts.push(typeof part === "string" ? bytesOf(part) : part);
    }
    parts.push(lineEnd);
  }
  return joinBytes(parts);
}

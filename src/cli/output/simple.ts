// The format "simple": lines for people and scripts.

import { stringToBytes } from "../../admin/text/byteStrings.ts";
import { joinBytes } from "../../base/bytes.ts";
import type { Report } from "./report.ts";

const lineEnd = stringToBytes("\n");

/** Writes keys and values as unchanged bytes. */
export function printSimple({ simple }: Report): Uint8Array | undefined {
  if (simple === undefined) return undefined;
  return joinBytes(
    simple().flatMap((line) => [typeof line === "string" ? stringToBytes(line) : line, lineEnd]),
  );
}

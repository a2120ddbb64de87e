// The format "simple": lines for people and scripts.

import { joinBytes } from "../../base/bytes.ts";
import { bytesOf } from "../input/byteStrings.ts";
import type { Report } from "./report.ts";

const lineEnd = bytesOf("\n");

/** Writes keys and values as unchanged bytes. */
export function printSimple({ simple }: Report): Uint8Array | undefined {
  if (simple === undefined) return undefined;
  return joinBytes(
    simple().flatMap((line) => [typeof line === "string" ? bytesOf(line) : line, lineEnd]),
  );
}

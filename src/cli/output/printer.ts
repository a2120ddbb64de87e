// Loads the printer for the selected output format, and no other.
import { badFeature } from "../../admin/failure.ts";
import { stringToBytes } from "../../admin/text/byteStrings.ts";
import { joinBytes } from "../../base/bytes.ts";
import type { JsonStyle } from "./json.ts";
import type { Format, Line, Report } from "./report.ts";

/** @returns undefined if the report does not support the format. */
export type Printer = (report: Report) => string | Uint8Array | undefined;

export async function printerFor(
  format: Format,
  { isAscii, hasGoNames }: JsonStyle & { readonly isAscii: boolean },
): Promise<Printer> {
  switch (format) {
    case "simple":
      return ({ simple }) => simple && printLines(simple());
    case "json": {
      const { printJson } = await import("./jsonPrinter.ts");
      return (report) => printJson(report, { hasGoNames });
    }
    case "fields":
      return ({ fields }) => fields && printLines(fields());
    case "table": {
      const { printTable } = await import("./table.ts");
      return (report) => printTable(report, isAscii);
    }
    case "protobuf":
      return ({ encoded }) => encoded?.bytes;
  }
}

const lineEnd = stringToBytes("\n");

/** Writes keys and values as unchanged bytes. */
const printLines = (lines: readonly Line[]): Uint8Array =>
  joinBytes(
    lines.flatMap((line) => [typeof line === "string" ? stringToBytes(line) : line, lineEnd]),
  );

export const unsupported = (format: Format): Error =>
  badFeature(`${format} not supported as output format`);

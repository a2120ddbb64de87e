// Loads the printer for the selected output format, and no other.
import { badFeature } from "../../admin/failure.ts";
import type { JsonStyle } from "./json.ts";
import type { Format, Report } from "./report.ts";
import { printSimple } from "./simple.ts";

/** @returns undefined if the report does not support the format. */
export type Printer = (report: Report) => string | Uint8Array | undefined;

export async function printerFor(
  format: Format,
  { isAscii, hasGoNames }: JsonStyle & { readonly isAscii: boolean },
): Promise<Printer> {
  switch (format) {
    case "simple":
      return printSimple;
    case "json": {
      const { printJson } = await import("./jsonPrinter.ts");
      return (report) => printJson(report, { hasGoNames });
    }
    case "fields":
      return (await import("./fields.ts")).printFields;
    case "table": {
      const { printTable } = await import("./table.ts");
      return (report) => printTable(report, isAscii);
    }
    case "protobuf":
      return ({ encoded }) => encoded?.bytes;
  }
}

export const unsupported = (format: Format): Error =>
  badFeature(`${format} not supported as output format`);

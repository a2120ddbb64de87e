// Reports about the results of reads and writes.
import { errMalformed } from "../../base/errors.ts";
import type { KeyValue } from "../../protocol/proto/kv.ts";
import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  ResponseOp,
  TxnResponse,
} from "../../protocol/proto/responses.ts";
import { fieldLine, headerLines } from "./fieldLines.ts";
import type { Line, Report } from "./report.ts";

export interface KeyValueStyle {
  readonly hex: boolean;
  readonly valueOnly?: boolean;
}

export function rangeReport(response: RangeResponse, style: KeyValueStyle): Report {
  return {
    simple: () => response.kvs.flatMap((pair) => keyValueLines(pair, style)),
    fields: () => [
      ...headerLines(response.header),
      ...response.kvs.flatMap((pair) => keyValueFields(pair)),
      fieldLine("More", response.more),
      fieldLine("Count", response.count),
    ],
  };
}

export function putReport({ header, prevKv }: PutResponse, style: KeyValueStyle): Report {
  const previous = prevKv ? [prevKv] : [];
  return {
    simple: () => ["OK", ...previous.flatMap((pair) => keyValueLines(pair, style))],
    fields: () => [
      ...headerLines(header),
      ...previous.flatMap((pair) => keyValueFields(pair, "Prev")),
    ],
  };
}

export function deletedReport(response: DeleteRangeResponse, style: KeyValueStyle): Report {
  const { header, deleted, prevKvs } = response;
  return {
    simple: () => [`${deleted}`, ...prevKvs.flatMap((pair) => keyValueLines(pair, style))],
    fields: () => [
      ...headerLines(header),
      fieldLine("Deleted", deleted),
      ...prevKvs.flatMap((pair) => keyValueFields(pair, "Prev")),
    ],
  };
}

export function txnReport(response: TxnResponse, style: KeyValueStyle): Report {
  const { header, succeeded, responses } = response;
  const reports = responses.map((op) => opReport(op, style));
  return {
    simple: () => [
      succeeded ? "SUCCESS" : "FAILURE",
      ...reports.flatMap(({ simple }) => ["", ...(simple?.() ?? [])]),
    ],
    fields: () => [
      ...headerLines(header),
      fieldLine("Succeeded", succeeded),
      ...reports.flatMap(({ fields }) => fields?.() ?? []),
    ],
  };
}

function opReport(op: ResponseOp, style: KeyValueStyle): Report {
  switch (op.kind) {
    case "range":
      return rangeReport(op.response, style);
    case "put":
      return putReport(op.response, style);
    case "deleteRange":
      return deletedReport(op.response, style);
    case "txn":
      return txnReport(op.response, style);
    case "none":
      throw errMalformed("an operation without a result");
  }
}

export function keyValueLines(
  { key, value }: KeyValue,
  { hex, valueOnly }: KeyValueStyle,
): readonly Line[] {
  const shown = hex ? [hexText(key), hexText(value)] : [key, value];
  return valueOnly === true ? shown.slice(1) : shown;
}

/** Formats bytes as in \x66\x6f\x6f. */
const hexText = (bytes: Uint8Array): string =>
  Buffer.from(bytes).toString("hex").replaceAll(/../g, "\\x$&");

export const keyValueFields = (pair: KeyValue, prefix = ""): readonly string[] => [
  fieldLine(`${prefix}Key`, pair.key),
  fieldLine(`${prefix}CreateRevision`, pair.createRevision),
  fieldLine(`${prefix}ModRevision`, pair.modRevision),
  fieldLine(`${prefix}Version`, pair.version),
  fieldLine(`${prefix}Value`, pair.value),
  fieldLine(`${prefix}Lease`, pair.lease),
];

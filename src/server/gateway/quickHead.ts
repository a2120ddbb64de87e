// Parses heads of plain HTTP/1.1 requests with a short body of known length. Anything that is not
// clearly plain is left to node:http, which also refuses invalid requests. So two parsers can never
// disagree about the end of a request.
import { latin1Of } from "../../base/bytes.ts";
import type { HttpRequest } from "./exchange.ts";

/**
 * Usual heads are shorter than half of this. Longer heads, or heads with more fields, are not
 * plain.
 */
export const quickHeadBytesMax = 8_192;
const quickFieldsMax = 64;

const requestLine = /^POST (\/[!-~]*) HTTP\/1\.1$/;
// No white space before the colon or at the start of a line: request smuggling has used both.
const fieldLine = /^([!#$%&'*+\-.^_`|~0-9A-Za-z]+):[\t ]*([!-~](?:[\t -~]*[!-~])?)?[\t ]*$/;
const lengthText = /^(0|[1-9]\d{0,8})$/;
const headEnd = Buffer.from("\r\n\r\n");
const noQuery = new URLSearchParams();

/**
 * Fields that change where a request ends. An upgrade field does not, since calls are never
 * upgraded.
 */
const otherways = ["transfer-encoding", "expect", "trailer"];
const staying =
  /^(?:keep-alive|upgrade|http2-settings)(?:[\t ]*,[\t ]*(?:keep-alive|upgrade|http2-settings))*$/i;

export interface QuickHead extends HttpRequest {
  /** Including the empty line at the end. */
  readonly bytes: Buffer;
  readonly bodyBytes: number;
}

export interface QuickHeadRules extends Pick<HttpRequest, "isSecure" | "address"> {
  readonly bytesMax: number;
}

/**
 * The head at `from`.
 * @returns "cut" if it is incomplete, undefined if it is not plain.
 */
export function readQuickHead(
  bytes: Buffer,
  from: number,
  { isSecure, address, bytesMax }: QuickHeadRules,
): QuickHead | "cut" | undefined {
  const end = bytes.indexOf(headEnd, from);
  if (end < 0) return bytes.length - from > bytesMax ? undefined : "cut";
  if (end - from > bytesMax) return undefined;
  const [first = "", ...lines] = latin1Of(bytes, from, end).split("\r\n");
  const [, path] = requestLine.exec(first) ?? [];
  // Queries contain escapes, which the general parser handles.
  if (path === undefined || path.includes("?") || lines.length > quickFieldsMax) return undefined;
  const fields = new Map<string, string>();
  for (const line of lines) {
    const [, name, value = ""] = fieldLine.exec(line) ?? [];
    const key = name?.toLowerCase();
    // No duplicate fields: parsers differ in which one they use.
    if (key === undefined || fields.has(key)) return undefined;
    fields.set(key, value);
  }
  const length = fields.get("content-length") ?? "";
  if (!isPlain(fields) || !lengthText.test(length)) return undefined;
  return {
    method: "POST",
    path,
    query: noQuery,
    header: (name) => fields.get(name),
    isSecure,
    address,
    // Copy the head, since its chunk may be large.
    bytes: Buffer.from(bytes.subarray(from, end + headEnd.length)),
    bodyBytes: Number(length),
  };
}

function isPlain(fields: ReadonlyMap<string, string>): boolean {
  const connection = fields.get("connection") ?? "keep-alive";
  return (
    (fields.get("host") ?? "") !== "" &&
    staying.test(connection) &&
    !otherways.some((name) => fields.has(name))
  );
}

/** Whether `bytes` at `from` start with exactly the same head. */
export function isSameHead(head: QuickHead, bytes: Buffer, from: number): boolean {
  const to = from + head.bytes.length;
  return to <= bytes.length && head.bytes.compare(bytes, from, to) === 0;
}

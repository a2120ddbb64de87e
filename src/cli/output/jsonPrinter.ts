// Prints a report as one line of JSON.
import { Message } from "../../protocol/proto/message.ts";
import { type JsonStyle, jsonText } from "./json.ts";
import type { Report } from "./report.ts";

export function printJson({ json, encoded }: Report, style: JsonStyle): string | undefined {
  if (json !== undefined) return `${jsonText(json(), style)}\n`;
  return encoded && `${jsonText(Message.decode(encoded.type, encoded.bytes), style)}\n`;
}

// Prints a report as one line of JSON.
import { Message } from "../message.ts";
import { jsonText } from "./json.ts";
import type { Report } from "./report.ts";

export function printJson({ json, encoded }: Report): string | undefined {
  if (json !== undefined) return `${jsonText(json())}\n`;
  return encoded && `${jsonText(Message.decode(encoded.type, encoded.bytes))}\n`;
}

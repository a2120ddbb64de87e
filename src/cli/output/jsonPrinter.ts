// Prints a report as one line of JSON.
import { Message } from "../message.ts";
import { jsonText } from "./json.ts";
import type { Report } from "./report.ts";

export function printJson({ json, answer }: Report): string | undefined {
  if (json !== undefined) return `${jsonText(json())}\n`;
  return answer && `${jsonText(Message.decode(answer.type, answer.bytes))}\n`;
}

// Formats jobs, and parses their IDs. Other programs write all texts of a job, so none is trusted.

import { bytesToString, isUtf8, stringToBytes } from "../../../admin/text/byteStrings.ts";
import { brokenLines } from "../../../admin/text/columns.ts";
import { quoted, unquoted } from "../../../admin/text/goText.ts";
import { nameText } from "../../../admin/usage/nameText.ts";
import { asBuffer, toLatin1 } from "../../../base/bytes.ts";
import { escapeControls } from "../../../base/text/controlCharacters.ts";
import { formatPointInTime } from "../../../base/time/pointInTime.ts";
import { fromPublicId, toPublicId } from "../../../client/jobs/ids.ts";
import type { JobInfo, JobState } from "../../../client/jobs/inspect.ts";

/** The length of the IDs that the client creates. */
const idWidth = 33;
/** Only JSON has the rest of a longer error or value. */
const textLinesMax = 12;
const textIndent = " ".repeat("  worker: ".length);
const textWidthMin = 20;
const timeMsMax = Date.UTC(9999, 0);

/** An ID with special characters is quoted. `parseJobId` accepts the result. */
export const formatJobId = (id: string): string => nameText(fromPublicId(id));

export function parseJobId(word: string): string {
  const bytes = word.startsWith('"') ? unquoted(word) : undefined;
  return toPublicId(toLatin1(bytes ?? stringToBytes(word)));
}

const formatColumns = (id: string, attempts: string, time: string): string =>
  `${id.padEnd(idWidth)}  ${attempts.padStart("ATTEMPTS".length)}  ${time}`.trimEnd();

export const formatHeading = (state: JobState): string =>
  formatColumns(state.toUpperCase(), "ATTEMPTS", showsDueTime(state) ? "DUE" : "SINCE");

const showsDueTime = (state: JobState): boolean => state === "waiting" || state === "delayed";

function formatTime(state: JobState, job: JobInfo): string {
  const timeMs = showsDueTime(state) ? job.dueMs : job.since;
  if (timeMs === undefined) return "";
  return timeMs > timeMsMax ? "after 9999" : formatPointInTime(timeMs);
}

/** Quotes only a text that a terminal would not show as it is. */
function showText(text: string): string {
  const isPlain = text !== "" && isUtf8(text) && escapeControls(text) === text;
  return isPlain ? text : quoted(text);
}

export function formatJobLines(state: JobState, job: JobInfo, columns: number): string[] {
  const { id, attempts, worker, error, value } = job;
  const width = Math.max(textWidthMin, columns - textIndent.length);
  const lines = [formatColumns(formatJobId(id), `${attempts}`, formatTime(state, job))];
  const texts = { worker, error, value: value && bytesToString(value) };

  for (const [label, text] of Object.entries(texts)) {
    if (text === undefined) continue;

    // A character can have two code units.
    const start = text.slice(0, 2 * (textLinesMax + 1) * width);
    const [first, ...rest] = brokenLines(showText(start), width);
    if (rest.length >= textLinesMax) {
      rest.splice(textLinesMax - 1, Infinity, `… (${stringToBytes(text).length} bytes)`);
    }
    lines.push(`  ${label}:`.padEnd(textIndent.length) + first);
    for (const line of rest) lines.push(textIndent + line);
  }
  return lines;
}

/** A value that is not UTF-8 has the field that it has in an export. */
export function formatJobJson(state: JobState, { value, ...job }: JobInfo): string {
  const text = value && bytesToString(value);
  const isBinary = value !== undefined && !isUtf8(text ?? "");
  const content = isBinary ? { valueBase64: asBuffer(value).toString("base64") } : { value: text };
  return escapeControls(JSON.stringify({ state, ...job, ...content }));
}

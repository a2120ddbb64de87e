// Formats the result of a test file: one line, followed by the details of its failures.

import type { TestEvent } from "node:test/reporters";
import { inspect } from "node:util";
import type { FileResult } from "./testProcess.ts";

/** node:test wraps what a test throws in such an error. */
interface TestError extends Error {
  readonly failureType?: string;
  readonly exitCode?: number | null;
  readonly signal?: string | null;
}

const marks = { passed: "✔", failed: "✖", "not run": "-" } as const;

export function formatFileLine({ path, status, elapsedMs }: FileResult): string {
  const time = status === "not run" ? status : `${(elapsedMs / 1_000).toFixed(1)} s`;
  return `${marks[status]} ${time.padStart(7)}  ${path}\n`;
}

/** @returns the result of a test or a line of its output, and "" for other events. */
export function formatEvent({ type, data }: TestEvent): string {
  switch (type) {
    case "test:pass": {
      const mark = data.skip ? "-" : "✔";
      const note = data.skip ? `skipped: ${data.skip}` : formatMs(data.details.duration_ms);
      return indent(`${mark} ${data.name} (${note})`, data.nesting + 1);
    }
    case "test:fail": {
      const title = `✖ ${data.name} (${formatMs(data.details.duration_ms)})`;
      const error = formatError(data.details.error);
      return indent(title, data.nesting + 1) + indent(error, data.nesting + 2);
    }
    case "test:diagnostic":
      // Those without a file are the totals of the process.
      return data.file === undefined ? "" : indent(`ℹ ${data.message}`, data.nesting + 1);
    case "test:stdout":
    case "test:stderr":
      return indent(data.message.trimEnd(), 1);
    default:
      return "";
  }
}

/** @returns why a test failed, or "" if only its subtests did. */
function formatError(error: TestError): string {
  if (error.failureType === "subtestsFailed") return "";
  if (error.failureType === "testAborted") return error.message;
  if (error.signal) return `The process was ended by ${error.signal}.`;
  if (typeof error.exitCode === "number") return `The process exited with ${error.exitCode}.`;

  const thrown = error.cause ?? error;
  return typeof thrown === "string" ? thrown : inspect(thrown);
}

const formatMs = (ms: number): string => `${ms.toFixed(0)}ms`;

function indent(text: string, depth: number): string {
  return text === "" ? "" : `${text.replace(/^(?=.)/gm, "  ".repeat(depth))}\n`;
}

// The command queue list.

import { badArguments } from "../../../admin/failure.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { escapeControls } from "../../../base/text/controlCharacters.ts";
import type { JobInfo, JobListOptions, JobState } from "../../../client/jobs/inspect.ts";
import { command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import type { CommandIo } from "../../io/environment.ts";
import {
  formatHeading,
  formatJobId,
  formatJobJson,
  formatJobLines,
  parseJobId,
} from "./jobText.ts";
import { type CallQueue, openQueue, parseQueueName } from "./openQueue.ts";

/** The longest list is last, so that it does not hide the others. */
const states: readonly JobState[] = ["active", "failed", "invalid", "delayed", "waiting"];

/** Each page has its own timeout, and is printed before the next is read. */
const pageJobsMax = { withValues: 16, withoutValues: 420 };
const columnsDefault = 80;

const listFlags = {
  state: { kind: "text", choices: states, help: "list only the jobs in this state" },
  limit: { kind: "integer", fallback: "20", help: "most jobs of each state (0: all)" },
  after: { kind: "text", help: "continue a list of one state at the position that it has printed" },
  values: { kind: "bool", help: "also show the values" },
} as const satisfies FlagTable;

export const list = command(listFlags, async ({ flags, ...call }) => {
  const { io, line } = call;
  const name = parseQueueName(call, "queue list takes the name of a queue", 1);
  if (flags.limit < 0) throw badArguments(`--limit must not be negative, got ${flags.limit}`);

  const selected = line.given.has("state") ? [parseState(flags.state)] : states;
  const after = line.given.has("after") ? parsePosition(flags.after, selected) : undefined;
  const limit = flags.limit || Infinity;
  const callQueue = await openQueue(call, name, ["simple", "json"]);
  const output = call.globals()["write-out"] === "json" ? jsonOutput(io) : textOutput(io);

  const next = new Map<JobState, string>();
  for (const state of selected) {
    // One further job shows whether the list continues.
    const jobs = readJobs(callQueue, state, { limit: limit + 1, after, values: flags.values });
    let count = 0;
    let last: JobInfo | undefined;
    for await (const job of jobs) {
      if (last !== undefined && count === limit) {
        next.set(state, formatPosition(last));
        break;
      }

      output.add(state, job);
      await io.drained?.();
      count++;
      last = job;
    }
  }

  output.end(next, (state, position) => {
    const args = [name, `--state=${state}`, `--after=${position}`];
    if (line.given.has("limit")) args.push(`--limit=${flags.limit}`);
    if (flags.values) args.push("--values");
    return call.commandText("queue list", ...args);
  });
});

export async function* readJobs(
  callQueue: CallQueue,
  state: JobState,
  options: Pick<JobListOptions, "limit" | "after" | "values"> = {},
): AsyncGenerator<JobInfo, void> {
  const { values } = options;
  const pageMax = values ? pageJobsMax.withValues : pageJobsMax.withoutValues;
  let { limit: remaining = Infinity, after } = options;

  while (remaining > 0) {
    const page = { limit: Math.min(remaining, pageMax), after, values };
    const jobs = await callQueue((queue, wait) => queue.list(state, { ...page, ...wait }));
    yield* jobs;
    if (jobs.length < page.limit) return;

    remaining -= jobs.length;
    after = jobs.at(-1);
  }
}

function parseState(text: string): JobState {
  const state = states.find((one) => one === text);
  if (state !== undefined) return state;
  throw badArguments(`--state must be one of ${states.join(", ")}, got ${quoted(text)}`);
}

/** Jobs that were delayed are ordered by their time, so a position is more than an ID. */
const formatPosition = ({ id, dueMs }: JobInfo): string => `${formatJobId(id)}@${dueMs ?? ""}`;

function parsePosition(text: string, selected: readonly JobState[]): JobInfo {
  if (selected.length > 1) throw badArguments("--after requires --state");

  const [, id, due] = /^(.*)@(\d{0,15})$/s.exec(text) ?? [];
  if (id === undefined) {
    throw badArguments(`--after must be a position that a list has printed, got ${quoted(text)}`);
  }

  const unused = { attempts: 0, error: undefined, worker: undefined, since: undefined };
  return { id: parseJobId(id), dueMs: due ? Number(due) : undefined, value: undefined, ...unused };
}

interface Output {
  add(state: JobState, job: JobInfo): void;
  /** @param next the positions of the lists that continue. */
  end(
    next: ReadonlyMap<JobState, string>,
    formatCommand: (state: JobState, position: string) => string,
  ): void;
}

function textOutput(io: CommandIo): Output {
  const columns = (io.isTerminal && io.columns) || columnsDefault;
  let current: JobState | undefined;

  return {
    add(state, job) {
      if (current !== undefined && current !== state) io.write("\n");
      if (current !== state) io.write(`${formatHeading(state)}\n`);
      current = state;
      io.write(`${formatJobLines(state, job, columns).join("\n")}\n`);
    },
    end(next, formatCommand) {
      for (const [state, position] of next) {
        io.writeError(`To list more ${state} jobs, run:\n  ${formatCommand(state, position)}`);
      }
    },
  };
}

/** The object is incomplete after a failure, so no script takes a part for the whole list. */
function jsonOutput(io: CommandIo): Output {
  const opening = '{"jobs":[';
  let isOpen = false;

  return {
    add(state, job) {
      io.write((isOpen ? "," : opening) + formatJobJson(state, job));
      isOpen = true;
    },
    end(next) {
      const positions = escapeControls(JSON.stringify(Object.fromEntries(next)));
      io.write(`${isOpen ? "" : opening}],"next":${positions}}\n`);
    },
  };
}

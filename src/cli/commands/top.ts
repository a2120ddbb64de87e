// The command top: shows the current state of the members, and updates it regularly.

import { EtcdError } from "../../base/errors.ts";
import { pause } from "../../client/connection/retry.ts";
import { callMethod } from "../callMethod.ts";
import type { Cluster } from "../cluster.ts";
import { command } from "../command.ts";
import { endpointsOf } from "../eachEndpoint.ts";
import { badArguments, Failure } from "../failure.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { hexId } from "../goText.ts";
import { HotPrefixes } from "../top/hotPrefixes.ts";
import { readStatus } from "../top/member.ts";
import { Trend } from "../top/samples.ts";
import { type Row, screenLines, sortNames, type View } from "../top/screen.ts";
import { typedClient } from "../typedClient.ts";

const topFlags = {
  count: { kind: "integer", help: "exit after this many updates (0: run until interrupted)" },
  interval: { kind: "duration", fallback: "2s", help: "time between updates" },
  prefixes: { kind: "bool", help: "also show the most written prefixes (watches all keys)" },
  sort: { kind: "text", help: "sort column: lag, calls/s, read or size" },
} as const satisfies FlagTable;

const intervalMsMin = 100;
const alarmNames = ["NONE", "NOSPACE", "CORRUPT"];

/**
 * Switches to the terminal's alternate screen, so that the earlier output is restored at the end.
 */
const enterScreen = "\x1b[?1049h\x1b[?25l";
const leaveScreen = "\x1b[?25h\x1b[?1049l";
const clearScreen = "\x1b[H\x1b[J";

export const top = command(topFlags, async ({ flags, io, ...call }) => {
  let sortBy = flags.sort.toLowerCase();
  if (!sortNames.includes(sortBy)) {
    throw badArguments(
      `--sort must be one of ${sortNames.slice(1).join(", ")}, got "${flags.sort}"`,
    );
  }
  const everyMs = Math.max(intervalMsMin, flags.interval);
  const cluster = await call.cluster();
  const client = typedClient(cluster);
  let hot = flags.prefixes ? new HotPrefixes(client) : undefined;
  const end = new AbortController();
  const interrupted = io.interrupted();
  interrupted.addEventListener("abort", () => end.abort(), { once: true });
  let view: View | undefined;
  const draw = (): void => {
    if (view === undefined) return;
    const lines = screenLines(view, sortBy, io.columns || undefined);
    if (!io.isTerminal) io.write(`${lines.join("\n")}\n\n`);
    else {
      const keys = `s sort${sortBy && ` (${sortBy})`}   p prefixes   q quit`;
      io.write(`${clearScreen}${lines.join("\r\n")}\r\n\r\n${keys}`);
    }
  };
  const stopKeys = io.isTerminal
    ? io.onKey((key) => {
        if (key === "q" || key === "\x03") end.abort();
        else if (key === "s") sortBy = sortNames[sortNames.indexOf(sortBy) + 1] ?? "";
        else if (key === "p") {
          hot?.close();
          hot = hot === undefined ? new HotPrefixes(client) : undefined;
        }
        draw();
      })
    : undefined;
  if (io.isTerminal) io.write(enterScreen);
  try {
    for (let i = 0; !end.signal.aborted && (flags.count <= 0 || i < flags.count); i++) {
      if (i > 0) await pause(everyMs, end.signal);
      if (end.signal.aborted) break;
      const rows = await readAllStatuses(cluster, view?.rows ?? []);
      view = { rows, alarms: await alarmsOf(cluster), prefixes: hot?.rates() };
      draw();
    }
  } finally {
    if (io.isTerminal) io.write(leaveScreen);
    stopKeys?.();
    hot?.close();
  }
  if (view?.rows.every(({ status }) => status === undefined)) {
    throw new Failure(`no member is reachable at ${cluster.endpoints.join(", ")}`);
  }
});

async function readAllStatuses(cluster: Cluster, before: readonly Row[]): Promise<readonly Row[]> {
  const known = before.length > 0 ? before.map(({ endpoint }) => endpoint) : cluster.endpoints;
  const endpoints = await endpointsOf(cluster, { cluster: true }).catch(() => known);
  return await Promise.all(
    endpoints.map(async (endpoint): Promise<Row> => {
      const member = cluster.at(endpoint);
      try {
        const status = await readStatus(member, endpoint);
        const last = before.find((row) => row.endpoint === endpoint)?.status;
        return {
          endpoint,
          status,
          trend: new Trend({ now: status.samples, before: last?.samples }),
        };
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        return { endpoint, status: undefined, reason: error.message };
      } finally {
        member.close();
      }
    }),
  );
}

async function alarmsOf(cluster: Cluster): Promise<readonly string[]> {
  try {
    const { message } = await callMethod(cluster, "/etcdserverpb.Maintenance/Alarm");
    return message.parts("alarms").map((alarm) => {
      const name = alarmNames[alarm.number("alarm")] ?? "UNKNOWN";
      return `ALARM ${name} of member ${hexId(alarm.id("memberID"))}`;
    });
  } catch (error) {
    if (error instanceof EtcdError) return [];
    throw error;
  }
}

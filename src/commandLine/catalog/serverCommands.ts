// The commands that run, set up or measure a cluster. They are in the server's bundle, so a row
// does not import its handler: launch/run.ts and launch/setup/run.ts select it.

import type { CommandRow, CommandTable } from "./commandRow.ts";
import { gatewayFlags } from "./gatewayFlags.ts";
import { setupCommands } from "./setupCommands.ts";

export const serverCommands = {
  dev: {
    usage: "[-- COMMAND]",
    summary: "Run a local multi-member cluster for development and testing",
    example: "dev --members 1 --memory",
    topic: "Start",
    baseFlags: "dev",
    flags: {},
  },
  serve: {
    summary: "Run one member of a cluster; the word serve is optional",
    example: "serve --name m1 --data-dir /var/lib/quorlet",
    topic: "Start",
    baseFlags: "server",
    flags: {},
  },
  ...setupCommands,
  "gateway start": {
    summary: "Forward a local port to the members, also through tunnels",
    example: "gateway start --credentials app",
    flags: gatewayFlags,
  },
  bench: {
    usage: "COMMAND",
    summary: "Measure throughput and latency",
    example: "bench run --duration 30s",
    topic: "Testing",
  },
} satisfies CommandTable<CommandRow>;

/** Whether one of these commands starts with the word. It cannot be abbreviated. */
export const isServerWord = (word: string): boolean =>
  Object.keys(serverCommands).some((name) => name.split(" ")[0] === word);

export const formatCommandUsage = (name: string, { usage }: CommandRow): string =>
  ["quorlet", name, usage, "[flags]"].filter(Boolean).join(" ");

// How a command is described in the tables from which help, suggestions and completion derive.
import type { ServerFlagTable } from "../flags/serverFlag.ts";

/** The headings of `quorlet --help`, in their order. */
export const topics = [
  "Start",
  "Keys",
  "Leases",
  "Members",
  "Access",
  "Diagnosis",
  "Storage",
  "Testing",
  "Other",
] as const;
export type Topic = (typeof topics)[number];

export interface CommandDescription {
  /** The arguments without the flags, if the command takes any. */
  readonly usage?: string;
  readonly summary: string;
  /** A complete line, without the name of the tool. */
  readonly example: string;
  /** The heading in the help. It defaults to that of the command's group, or "Other". */
  readonly topic?: Topic;
  /** Other names of the command. */
  readonly aliases?: readonly string[];
}

/** A command with the flag syntax of etcd's server. */
export interface ServerRow extends CommandDescription {
  /** A table in serverFlags.ts whose flags it also accepts. Client commands must not load it. */
  readonly baseFlags?: "server" | "dev";
  readonly flags: ServerFlagTable;
}

/** A command without flags here is a client command, or a program with its own commands. */
export type CommandRow = ServerRow | CommandDescription;

/** The keys are the full names of the commands, such as "lease grant". */
export type CommandTable<Row> = Readonly<Record<string, Row>>;

// The definition of a command, and what it receives.

import type { Client } from "../client/client.ts";
import type { ClientLine } from "./clientLine.ts";
import type { Cluster } from "./cluster.ts";
import type { CommandIo } from "./environment.ts";
import {
  type FlagTable,
  type FlagValues,
  type ParsedLine,
  valuesOf,
} from "./flags/clientSyntax.ts";
import type { Globals } from "./globals.ts";
import type { Report } from "./output/report.ts";

export interface Call<Table extends FlagTable = FlagTable> {
  readonly tool: ClientLine["tool"];
  readonly flags: FlagValues<Table>;
  /** Includes the global flags. */
  readonly line: ParsedLine;
  /** The arguments that are not flags, without the name of the command. */
  readonly words: readonly string[];
  readonly io: CommandIo;
  /**
   * Reads the variables at the first call, so that errors in the command's own arguments are
   * reported first.
   */
  globals(): Globals;
  /** The cluster from the flags. */
  cluster(): Promise<Cluster>;
  /**
   * The typed client, which keeps leases alive and reconnects to members.
   *
   * @param globals flags of another cluster. Default: those of this command.
   */
  client(globals?: Globals): Promise<Client>;
  /** Prints the report in the selected format. */
  print(report: Report): Promise<void>;
}

export interface CommandRow {
  /** The arguments, without flags. */
  readonly usage: string;
  readonly summary: string;
  /** A complete line, without the name of the tool. */
  readonly example: string;
  /** Other names of the command. */
  readonly aliases?: readonly string[];
  /** Index of the first argument that may contain any bytes. By default, all must be UTF-8. */
  readonly firstBinaryArgument?: number;
  load(): Promise<Command>;
}

/** By the full name of the command: "lease grant". */
export type CommandTable = Readonly<Record<string, CommandRow>>;

/** A command without the types of its flags. */
export interface Command {
  readonly flags: FlagTable;
  run(call: Omit<Call, "flags">): Promise<void>;
}

export function command<Table extends FlagTable>(
  flags: Table,
  run: (call: Call<Table>) => Promise<void>,
): Command {
  return { flags, run: (call) => run({ ...call, flags: valuesOf(flags, call.line.given) }) };
}

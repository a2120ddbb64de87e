// The definition of a command, and what it receives.

import type { ClusterConnection } from "../admin/connection/clusterConnection.ts";
import type { CommandText } from "../admin/text/commandText.ts";
import type { Client } from "../client/client.ts";
import type { CommandDescription } from "../commandLine/catalog/commandRow.ts";
import type { Tool } from "../commandLine/clientLine.ts";
import {
  type FlagTable,
  type FlagValues,
  type ParsedLine,
  parseFlagValues,
} from "./flags/clientSyntax.ts";
import type { Globals } from "./globals.ts";
import type { CommandIo } from "./io/environment.ts";
import type { Report } from "./output/report.ts";

export interface Call<Table extends FlagTable = FlagTable> {
  readonly tool: Tool;
  readonly flags: FlagValues<Table>;
  /** The parsed line, including the global flags. */
  readonly line: ParsedLine;
  /** The arguments that are not flags, without the name of the command. */
  readonly words: readonly string[];

  readonly io: CommandIo;
  /**
   * Runs a program. If that calls `quorlet`, the host's member is not mistaken for this command's
   * cluster.
   */
  readonly execute: CommandIo["execute"];

  /**
   * Reads the variables at the first call, so that errors in the command's own arguments are
   * reported first.
   */
  globals(): Globals;
  /** The data directory whose keys `cluster` uses, if any. */
  memberDirectory(): Promise<string | undefined>;
  /** The cluster from the flags. */
  cluster(): Promise<ClusterConnection>;
  /**
   * The typed client, which keeps leases alive and reconnects to members.
   *
   * @param globals flags of another cluster. Default: those of this command.
   */
  client(globals?: Globals): Promise<Client>;

  /** Formats another command for the same cluster, for the user to run. */
  readonly commandText: CommandText;
  /** Prints the report in the selected format. */
  print(report: Report): Promise<void>;
}

/** A command with etcdctl's flag syntax. */
export interface ClientRow extends CommandDescription {
  /** Index of the first argument that may contain any bytes. By default, all must be UTF-8. */
  readonly firstBinaryArgument?: number;
  /** Whether an argument such as -5 is a number, and not a flag. */
  readonly takesNegativeNumbers?: boolean;
  load(): Promise<Command>;
}

/** A command without the types of its flags. */
export interface Command {
  readonly flags: FlagTable;
  /** Ends the output after any failure, for readers that do not see the exit code. */
  readonly failureLine?: string;
  run(call: Omit<Call, "flags">): Promise<void>;
}

export function command<Table extends FlagTable>(
  flags: Table,
  run: (call: Call<Table>) => Promise<void>,
): Command {
  return { flags, run: (call) => run({ ...call, flags: parseFlagValues(flags, call.line.given) }) };
}

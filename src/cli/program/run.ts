// Runs a command line: finds the command, parses its flags, runs it and returns the exit code.

import { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import { badFeature, ExitCode, Failure } from "../../admin/failure.ts";
import { EtcdError } from "../../base/errors.ts";
import { FileError, isSystemError } from "../../base/fileError.ts";
import type { ClientLine, Tool } from "../../commandLine/clientLine.ts";
import type { ConnectFailure } from "../../net/connectFailure.ts";
import { commandsOf } from "../catalog/commandTree.ts";
import { resolveCommand } from "../catalog/findCommand.ts";
import type { Call } from "../command.ts";
import { type LocalFlags, loadClusterSettings } from "../connection/clusterSettings.ts";
import {
  findHostMember,
  hostMemberNotice,
  namesTarget,
  withCredentials,
  withoutHostMember,
} from "../connection/target.ts";
import { type ParsedLine, parseLine, UsageError, warnOfRepeated } from "../flags/clientSyntax.ts";
import {
  addClientFlags,
  type Globals,
  globalFlags,
  helpFlag,
  parseGlobals,
  toEtcdctlVariable,
} from "../globals.ts";
import { requireUtf8 } from "../input/words.ts";
import type { CommandIo } from "../io/environment.ts";
import { createCommandFormatter } from "../output/printedCommand.ts";
import { type Printer, printerFor, unsupported } from "../output/printer.ts";
import { type Format, formats } from "../output/report.ts";
import { hasColumnsOf37 } from "../output/toolVersion.ts";

/**
 * @param exitsProcess skips closing the connections, which the operating system does faster.
 * @returns the exit code.
 */
export async function run(
  { tool, args, isLinked = false }: ClientLine,
  io: CommandIo,
  { exitsProcess = false } = {},
): Promise<number> {
  if (args[0] === "__complete") {
    const { completions } = await import("../catalog/complete.ts");
    for (const word of await completions(tool, args.slice(1))) io.write(`${word}\n`);
    return ExitCode.success;
  }

  const requestsVersion = args.length === 1 && args[0] === "--version";
  const found = await resolveCommand(tool, requestsVersion ? ["version"] : args);
  if (found.kind === "none") {
    const { helpFor } = await import("../catalog/help.ts");
    return helpFor(found, { tool, args, io });
  }

  const { flags: own, run: runCommand, failureLine } = await found.row.load();
  const flags = addClientFlags(tool, own);
  const open: Open[] = [];
  const failures = new Map<string, ConnectFailure>();
  let namesEndpoints = false;

  const markFailure = (): void => {
    // Scripts take an empty file for a failure.
    if (failureLine === undefined || io.isTerminal || io.isEmptyFile) return;
    io.write(`${failureLine}\n`);
  };
  if (failureLine !== undefined) io.beforeKill?.(markFailure);

  try {
    const line = parseLine(found.args, { ...globalFlags, ...helpFlag, ...flags }, found.row);
    namesEndpoints = line.given.has("endpoints");
    if (line.given.get("help") === "true") {
      const { commandHelp } = await import("../catalog/help.ts");
      io.write(commandHelp(found, { tool, flags }));
    } else {
      warnOfRepeated(line, io.writeError);
      validateEncoding(line, found.row.firstBinaryArgument);

      const given = tool === "quorlet" ? line.given.get("data-dir") : undefined;
      // As a command's own flag, an empty --data-dir is the same as none.
      const dataDir = "data-dir" in own ? given || undefined : given;
      // `check`, which `bench` also runs, must not put load on a production cluster by accident.
      const findsMember = tool === "quorlet" && !found.name.startsWith("check ");
      const context = { tool, io, open, isLinked, dataDir, findsMember, failures };
      await runCommand(createCall({ ...line, given: withCredentials(line.given) }, context));
    }
    return ExitCode.success;
  } catch (error) {
    markFailure();
    if (error instanceof UsageError) {
      const { printUsageError } = await import("../catalog/help.ts");
      printUsageError(error, { found, tool, flags, io });
    } else if (error instanceof Failure || error instanceof EtcdError) {
      if (error.message !== "") io.writeError(`Error: ${error.message}`);
    } else if (error instanceof FileError || isSystemError(error)) {
      io.writeError(`Error: ${error.message}`);
    } else {
      throw error;
    }

    if (failures.size > 0) {
      const { dataDirHint } = await import("../connection/dataDirHint.ts");
      const hint = dataDirHint(failures, io.environment);
      if (hint !== undefined) io.writeError(hint);
    }
    if (failures.size > 0 && !namesEndpoints) {
      const { endpointsHint } = await import("../connection/endpointsHint.ts");
      const hint = endpointsHint(failures, io.environment);
      if (hint !== undefined) io.writeError(hint);
    }
    return error instanceof Failure ? error.exitCode : ExitCode.error;
  } finally {
    if (!exitsProcess) {
      for (const one of open.toReversed()) one.close();
    }
  }
}

function validateEncoding(
  { given, words }: ParsedLine,
  firstBinaryArgument: number | undefined,
): void {
  for (const [i, word] of words.slice(0, firstBinaryArgument).entries()) {
    requireUtf8(`argument ${i + 1}`, word);
  }
  for (const [name, value] of given) {
    if (!name.endsWith("prefix")) requireUtf8(`--${name}`, value);
  }
}

function readGlobals({ given }: ParsedLine, tool: Tool, io: CommandIo): Globals {
  const globals = parseGlobals(given, io.environment, { isStrict: tool !== "quorlet" });
  for (const [name, value] of Object.entries(globals)) requireUtf8(`--${name}`, `${value}`);
  // ETCDCTL_DISCOVERY_SRV must not redirect a command that names its endpoints.
  const isNamed = tool === "quorlet" && given.has("endpoints") && !given.has("discovery-srv");
  return isNamed ? { ...globals, "discovery-srv": "" } : globals;
}

interface Open {
  close(): void;
}

interface Context {
  readonly isLinked: boolean;
  readonly dataDir: string | undefined;
  /** Whether the directory of this host's member is the default of `dataDir`. */
  readonly findsMember: boolean;
  readonly tool: Tool;
  readonly io: CommandIo;
  /** Clusters that are closed at the end. */
  readonly open: Open[];
  /** Receives the connection errors that --data-dir might avoid, by endpoint. */
  readonly failures: Map<string, ConnectFailure>;
}

async function findAndAnnounce({ given }: ParsedLine, io: CommandIo): Promise<string | undefined> {
  const dataDir = await findHostMember(given, io.environment);
  if (dataDir !== undefined && io.isErrorTerminal) io.writeError(hostMemberNotice(dataDir));
  return dataDir;
}

function createCall(line: ParsedLine, context: Context): Omit<Call, "flags"> {
  const { tool, io, open, isLinked, failures } = context;
  let hostMember: Promise<string | undefined> | undefined;
  let parsedGlobals: Globals | undefined;
  let cluster: Promise<ClusterConnection> | undefined;
  let printer: Promise<Printer> | undefined;

  const settings = (): Globals => {
    parsedGlobals ??= readGlobals(line, tool, io);
    return parsedGlobals;
  };

  const format = (): Format => {
    const wanted = settings()["write-out"];
    const found = formats.find((name) => name === wanted);
    if (found === undefined) throw badFeature("unsupported output format");
    return found;
  };

  const explicitTimeout = (name: "command-timeout" | "dial-timeout"): number | undefined => {
    const isGiven = line.given.has(name) || io.environment[toEtcdctlVariable(name)];
    return isGiven && settings()[name] > 0 ? settings()[name] : undefined;
  };

  const openCluster = async (globals: Globals, local?: LocalFlags): Promise<ClusterConnection> => {
    // An unknown output format must fail before anything is sent.
    format();
    const timeouts = {
      commandMs: explicitTimeout("command-timeout"),
      dialMs: explicitTimeout("dial-timeout"),
    };
    const chosen = await loadClusterSettings(globals, { tool, io, local });
    const mayLackKeys =
      tool === "quorlet" && globals === parsedGlobals && !local && globals.cert === "";
    const opened = new ClusterConnection({ ...chosen, ...(mayLackKeys && { failures }) }, timeouts);
    open.push(opened);
    return opened;
  };

  const memberDirectory = async (): Promise<string | undefined> => {
    if (context.findsMember) hostMember ??= findAndAnnounce(line, io);
    return context.dataDir ?? (await hostMember);
  };

  const ownCluster = (): Promise<ClusterConnection> => {
    cluster ??= memberDirectory().then((dataDir) =>
      openCluster(settings(), dataDir === undefined ? undefined : { dataDir, given: line.given }),
    );
    return cluster;
  };

  return {
    tool,
    line,
    words: line.words,
    io,
    execute: (program, variables, stop, job) =>
      io.execute(
        program,
        { ...variables, ...(namesTarget(line.given) && withoutHostMember) },
        stop,
        job,
      ),
    globals: settings,
    memberDirectory,
    cluster: ownCluster,
    client: async (globals) => {
      const target = await (globals ? openCluster(globals) : ownCluster());
      await target.connect();
      // Imported here because put, get and del do not need it.
      const { Client } = await import("../../client/client.ts");
      const client = new Client(target.channel);
      open.push(client);
      return client;
    },
    commandText: (...words) =>
      createCommandFormatter(commandsOf("quorlet"), line, io.environment)(...words),
    print: async (report) => {
      const isAscii = isLinked && format() === "table" && !hasColumnsOf37(io);
      printer ??= printerFor(format(), { isAscii, hasGoNames: tool === "quorlet" });
      const output = (await printer)(report);
      if (output === undefined) throw unsupported(format());
      io.write(output);
    },
  };
}

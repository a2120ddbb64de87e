// Corrects a line of `quorlet dev` whose data directory has since lost or gained members.

import { StartError } from "../../base/startError.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { ownName } from "../../cli/output/printedCommand.ts";
import { MemberCountError } from "../../cluster/dataLocation.ts";
import type { MemberSeed } from "../../cluster/identity.ts";
import { devFlags } from "../../commandLine/catalog/serverFlags.ts";
import { parseLine } from "../../commandLine/flags/serverSyntax.ts";
import { splitCommand } from "./dev.ts";

/** Adds a command that works to an error about the number of members. */
export function explainMemberCount(error: unknown, args: readonly string[]): unknown {
  if (!(error instanceof MemberCountError)) return error;

  const words = [ownName(process.env), "dev", ...correctLine(args, error.members)];
  const remedy = "For a new cluster, choose another --data-dir. To start this one, run:";
  return new StartError(`${error.message}\n${remedy}\n  ${words.join(" ")}`, { cause: error });
}

function correctLine(args: readonly string[], members: readonly MemberSeed[]): readonly string[] {
  const { flags, command } = splitCommand(args);
  const line = new Map(parseLine(flags, devFlags, () => {}));
  const count = members.filter(({ removed }) => !removed).length;

  const ports = line.get("client-ports");
  if (ports) {
    const kept = dropRemovedPorts(ports.split(","), members);
    line.set("members", `${count}`);
    line.set("client-ports", Array.from({ length: count }, (_, i) => kept[i] ?? "0").join());
  } else {
    line.delete("members");
  }
  // A single member has no links to delay.
  if (count === 1) line.delete("rtt");

  const words = [...line].flatMap(([name, text]) => {
    const values = name === "seed" ? text.split(devFlags.seed.separator) : [text];
    return values.map((value) => `--${name}=${shellWord(value)}`);
  });
  if (command.length > 0) words.push("--", ...command.map(shellWord));
  return words;
}

/** Only a list for the initial members shows which port belongs to which member. */
function dropRemovedPorts(
  ports: readonly string[],
  members: readonly MemberSeed[],
): readonly string[] {
  const initial = members.filter(({ joined }) => !joined);
  return initial.length === ports.length ? ports.filter((_, i) => !initial[i]?.removed) : ports;
}

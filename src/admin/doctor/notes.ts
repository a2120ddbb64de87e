// Finds what an operator should know although the cluster works: a drill, an arbiter, slowed
// clients, and default settings that will fill the disk unless an application compacts.
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { slowedText } from "../metrics/slowedClients.ts";
import type { CommandText } from "../text/commandText.ts";
import { isDrill } from "./diagnosis.ts";
import type { Members } from "./memberState.ts";
import { acceptsEntries } from "./observations.ts";

const disabledSettings = [
  {
    flag: "auto-compaction-retention",
    effect: "Automatic compaction is off, so every write adds to the history.",
    example: ["retention", "72h"],
  },
  {
    flag: "quota-backend-bytes",
    effect: "There is no quota, so the store can grow until the disk is full.",
    example: ["storage-quota", "2GiB"],
  },
];

export const drillNotes = (members: Members): readonly string[] =>
  isDrill(members) ? ["This cluster is a drill. Erase its data when you have checked it."] : [];

export const arbiterNotes = (members: Members): readonly string[] =>
  members
    .filter(({ isArbiter, status }) => isArbiter && status === undefined)
    .map((arbiter) => {
      const checked = acceptsEntries(arbiter, members) === undefined ? "" : " and the replication";
      return `Only the links${checked} of the arbiter ${escapeControls(arbiter.name)} were checked. To check the rest, add its address to --endpoints, or run doctor on its host.`;
    });

export const slowedClientNotes = (members: Members): readonly string[] =>
  members.flatMap(({ name, status }) =>
    (status?.slowedClients ?? []).map(
      (slowed) => `${escapeControls(name)} is ${slowedText(slowed)}.`,
    ),
  );

/**
 * Names the settings that are off in a cluster of `init`. Settings that differ between the members
 * are reported as problems instead.
 */
export function settingNotes(members: Members, commandText: CommandText): readonly string[] {
  const disabled = disabledSettings.filter(({ flag }) => {
    const values = members.flatMap(({ status }) => status?.settings?.[flag] ?? []);
    return values.length > 0 && values.every((value) => value === "0");
  });
  if (disabled.length === 0) return [];

  const commands = disabled
    .map(({ example }) => `"${commandText("config set", ...example)}"`)
    .join(" and ");
  return [...disabled.map(({ effect }) => effect), `To change this, run for example ${commands}.`];
}

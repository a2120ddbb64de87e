// Finds what an operator should know although the cluster works: a drill, an arbiter, and slowed
// clients.
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { slowedText } from "../metrics/slowedClients.ts";
import { isDrill } from "./diagnosis.ts";
import type { Members } from "./memberState.ts";
import { acceptsEntries } from "./observations.ts";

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

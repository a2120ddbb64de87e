// `doctor --data-dir` for a member that is not running: its state, and the remedy for its phase.

import { StartError } from "../../base/startError.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { otherClusterText } from "../../protocol/agreementText.ts";
import type { Phase } from "../../setup/phase.ts";
import {
  readStoppedDirectory,
  type StoppedDirectory,
  type StoppedMember,
} from "../../setup/stoppedDirectory.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { Failure } from "../failure.ts";
import type { Problem } from "./comparison.ts";
import { see } from "./runbooks.ts";

const start = `Start it, unless you have stopped it for maintenance or a recovery. ${see("restart")}`;
/** @param save a sentence that says how to save the data of the directory. */
const remedies = (save: string): Readonly<Record<Phase, string>> => ({
  empty: `Run init or join. ${see("createCluster")}`,
  creating: `Repeat the init command. ${see("createCluster")}`,
  joining: `Repeat the join command. ${see("addHost")}`,
  restoring: `Repeat the command with --from-backup, or empty the directory to discard it. ${see("recovery")}`,
  unconfigured: `Run its init command to store the configuration. ${see("restart")}`,
  restored: `Stop any members of the previous cluster, and then start this one. ${see("snapshot")}`,
  member: start,
  unmanaged: start,
  dataLost: `Mount its disk. If the data is lost, start the other members and use join --replace. Use init --from-backup only if no member has its data. ${see("recovery")}`,
  keysLost: `Restore quorlet-pki. ${save} If the keys are lost, then run join --replace with an empty data directory. ${see("oneHost")}`,
  removed: `${save} To add this host again, join with an empty data directory. ${see("addHost")}`,
});

const faultRemedy = `Do not use --force-new-cluster on this member, and copy its data directory before you change it. While a majority of the others is running, start it so that the leader can repair it, or replace it. Otherwise continue with another member or a backup, or save an intact store with "snapshot save --store-only". ${see("withoutLog")}`;

const comparisonNote =
  "To choose among stopped members with the same history ID, compare their last log entries. The highest term decides, and then the highest index.";

export interface StoppedDiagnosis {
  readonly directory: StoppedDirectory;
  readonly problems: readonly Problem[];
  readonly notes: readonly string[];
}

/** @returns undefined if a member is running, or if the directory has never had one. */
export async function diagnoseStopped(
  dataDir: string,
  walDir: string | undefined,
): Promise<StoppedDiagnosis | undefined> {
  const directory = await readStoppedDirectory(dataDir, walDir).catch((cause) => {
    if (!(cause instanceof StartError || cause instanceof DataDirError)) throw cause;
    const hint = cause.message.includes("EACCES") ? "; run this as root or as its owner" : "";
    throw new Failure(cause.message + hint, undefined, { cause });
  });
  if (directory === undefined) return undefined;

  const command = `quorlet snapshot save FILE --data-dir ${shellWord(dataDir)} --allow-stale`;
  const save = `Before you erase this directory, save its data with "${command}", because it may have the only copy of some writes.`;
  const superseded = directory.members[0]?.superseded;
  const remedy = superseded
    ? `It refuses to start, because ${otherClusterText(superseded.peer, superseded.file)}.`
    : remedies(save)[directory.phase];
  const problems = [
    { problem: `No member is running in ${dataDir}.`, remedy },
    ...directory.members.flatMap(faultProblems),
  ];

  const notes = directory.members.some(({ lastEntry }) => lastEntry) ? [comparisonNote] : [];
  return { directory, problems, notes };
}

const faultProblems = ({ name, faults }: StoppedMember): readonly Problem[] =>
  faults.map(({ part, reason, isLogMissing }) => ({
    problem: `The ${part} of ${name} cannot be used: ${reason}.`,
    remedy: isLogMissing
      ? `Mount its disk, or pass its current location in --wal-dir. If it is lost, move the data directory aside, and replace the member. If no other member has its data, save its store with "snapshot save --store-only". ${see("withoutLog")}`
      : faultRemedy,
  }));

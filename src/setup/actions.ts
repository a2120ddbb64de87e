// What each command does in each phase of a data directory, or why it rejects the directory.
//
// `init` adopts existing data only if its initial membership is this member's peer URL alone. In
// the phases `creating` and `keysLost`, it creates new CAs.
import path from "node:path";
import { StartError } from "../base/startError.ts";
import { shellWord } from "../base/text/shellWord.ts";
import { pkiName } from "../storage/directory/dataDir.ts";
import type { Phase } from "./phase.ts";

/** Builds the message with which a command rejects a data directory. */
type Rejection = (dataDir: string) => string;

const keysIn = (dataDir: string): string => path.join(dataDir, pkiName);

const saveFirst = (dataDir: string): string =>
  `If no other member has this data, first run quorlet snapshot save FILE --data-dir ${shellWord(dataDir)} --allow-stale`;

export const unfinished: Rejection = (dataDir) =>
  `${dataDir} holds an unfinished init or join: repeat that command, or remove ${keysIn(dataDir)} to discard it`;
const unfinishedJoin: Rejection = (dataDir) =>
  `${dataDir} holds an unfinished join: repeat the join command`;
const unfinishedRestore: Rejection = (dataDir) =>
  `${dataDir} holds an unfinished restore from a backup: repeat the command with --from-backup, or empty the directory to discard it`;
const unconfigured: Rejection = (dataDir) =>
  `${dataDir} has data, but no stored configuration: run its init or join command once to store it`;
const dataLost: Rejection = (dataDir) =>
  `${dataDir} has the keys of a cluster but not its data: if other members are running, use join --replace; otherwise use init --from-backup, run quorlet snapshot restore FILE --data-dir ${shellWord(dataDir)}, or remove ${keysIn(dataDir)} to create a new cluster. If its store still exists, snapshot save --store-only can read it`;
export const keysLost: Rejection = (dataDir) =>
  `the data in ${dataDir} requires mutual TLS, but its keys are missing: restore ${keysIn(dataDir)}, or replace the member. ${saveFirst(dataDir)}. Then run join --replace with an empty data directory`;
const removed: Rejection = (dataDir) =>
  `the member in ${dataDir} was removed from its cluster. ${saveFirst(dataDir)}. Then join with an empty data directory`;
export const notSetUp: Rejection = (dataDir) =>
  `--data-dir must be a directory of quorlet init or join; ${dataDir} is not`;
export const unusableKeys: Rejection = (dataDir) =>
  `${keysIn(dataDir)} does not have the keys of a member: remove it first`;
/** The message of etcdutl. */
const notEmpty: Rejection = (dataDir) =>
  `data-dir ${JSON.stringify(dataDir)} not empty or could not be read`;

const actions = {
  init: {
    empty: "create",
    creating: "create",
    joining: unfinishedJoin,
    restoring: unfinishedRestore,
    unconfigured: "adopt",
    restored: "restart",
    member: "restart",
    unmanaged: "adopt",
    dataLost,
    keysLost: "adopt",
    removed,
  },
  /** `init` runs afterwards. Data is kept only if the same flags have restored it. */
  fromBackup: {
    empty: "restore",
    creating: "restore",
    joining: "restore",
    restoring: "resume",
    unconfigured: "keep",
    restored: "keep",
    member: "keep",
    unmanaged: "keep",
    dataLost: "restore",
    keysLost: "keep",
    removed,
  },
  join: {
    empty: "enroll",
    creating: "enroll",
    joining: "enroll",
    restoring: "enroll",
    unconfigured: notSetUp,
    restored: "restart",
    member: "restart",
    unmanaged: notSetUp,
    dataLost: "enroll",
    keysLost,
    removed,
  },
  /** For `joinOrCreate` and `adopt`, the other containers and the platform's records decide. */
  autojoin: {
    empty: "joinOrCreate",
    creating: "joinOrCreate",
    joining: "joinOrCreate",
    restoring: "joinOrCreate",
    unconfigured: "adopt",
    restored: "adopt",
    member: "restart",
    unmanaged: "adopt",
    dataLost: "joinOrCreate",
    keysLost: "adopt",
    removed: "joinOrCreate",
  },
  /**
   * The server uses this row if `isSecured` recognizes the directory, and otherwise etcd's flags.
   */
  serve: {
    empty: unfinished,
    creating: "firstStart",
    joining: "firstStart",
    restoring: unfinishedRestore,
    unconfigured,
    restored: "restart",
    member: "restart",
    unmanaged: keysLost,
    dataLost,
    keysLost,
    removed,
  },
  /** `snapshot restore`, if the directory has a folder of keys. */
  snapshotRestore: {
    empty: "restore",
    creating: "restoreWithKeys",
    joining: "restoreWithKeys",
    restoring: unusableKeys,
    unconfigured: notEmpty,
    restored: notEmpty,
    member: notEmpty,
    unmanaged: notEmpty,
    dataLost: "restoreWithKeys",
    keysLost: notEmpty,
    removed: unusableKeys,
  },
  /** `token`, `credentials`, `ca`, `leave`, `probe`, and client commands with --data-dir. */
  connect: {
    empty: notSetUp,
    creating: "connect",
    joining: "connect",
    restoring: unfinishedRestore,
    unconfigured: notSetUp,
    restored: "connect",
    member: "connect",
    unmanaged: notSetUp,
    dataLost: "connect",
    keysLost,
    removed,
  },
  /** `backup run --include-cas`, which must name the cluster that the CAs belong to. */
  exportAuthorities: {
    empty: notSetUp,
    creating: unfinished,
    joining: unfinishedJoin,
    restoring: unfinishedRestore,
    unconfigured: notSetUp,
    restored: "export",
    member: "export",
    unmanaged: notSetUp,
    dataLost,
    keysLost,
    removed,
  },
} as const satisfies Record<string, Record<Phase, string | Rejection>>;

export type SetupCommand = keyof typeof actions;
export type Action<Command extends SetupCommand> = Extract<
  (typeof actions)[Command][Phase],
  string
>;

/** @throws {StartError} if the command rejects a directory in this phase. */
export function actionFor<Command extends SetupCommand>(
  command: Command,
  phase: Phase,
  dataDir: string,
): Action<Command> {
  const cell: string | Rejection = actions[command][phase];
  if (typeof cell === "string") return cell as Action<Command>;
  throw new StartError(cell(dataDir));
}

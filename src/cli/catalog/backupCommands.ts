// The commands of continuous backup, which etcdctl and etcdutl do not have.
import type { CommandTable } from "../../commandLine/catalog/commandRow.ts";
import type { ClientRow } from "../command.ts";

const backupRestore = () => import("../commands/backupRestore.ts");

export const backupCommands: CommandTable<ClientRow> = {
  "backup list": {
    summary: "List the recoverable periods of a continuous backup",
    example: "backup list --from /backups",
    load: async () => (await backupRestore()).list,
  },
  "backup release": {
    summary: "Let the held state from before a reset expire",
    example: "backup release --from /backups --period 1",
    load: async () => (await backupRestore()).release,
  },
  "backup restore": {
    summary: "Write a snapshot file of any backed-up time or revision",
    example: "backup restore --from /backups --to-time 1h --out state.db",
    load: async () => (await backupRestore()).restore,
  },
  "backup run": {
    summary: "Back up a cluster continuously until stopped",
    example: "backup run --to /backups",
    load: async () => (await import("../commands/backupRun.ts")).run,
  },
  "backup verify": {
    summary: "Check all files of a backup and try a restore",
    example: "backup verify --from /backups",
    load: async () => (await backupRestore()).verify,
  },
};

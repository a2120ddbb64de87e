// The commands of etcdutl, which work on files without a cluster. To add one, add a row here and a
// file in `commands`.
import type { CommandTable } from "./command.ts";

const snapshot = () => import("./commands/snapshot.ts");

export const offlineCommands: CommandTable = {
  completion: {
    usage: "<bash|fish|powershell|zsh>",
    summary: "Print what lets a shell complete lines",
    example: "completion bash",
    load: async () => (await import("./commands/completion.ts")).completion,
  },
  defrag: {
    usage: "",
    summary: "Give the free pages of a stopped member back to the disk",
    example: "defrag --data-dir /var/lib/quorlet",
    load: async () => (await import("./commands/offlineDefrag.ts")).offlineDefrag,
  },
  hashkv: {
    usage: "<file>",
    summary: "Compute etcd's hash of the keys in a snapshot",
    example: "hashkv backup.db --rev 1000",
    load: async () => (await import("./commands/hashkv.ts")).hashkv,
  },
  "snapshot restore": {
    usage: "<file>",
    summary: "Make the data directory of a member of a new cluster from such a file",
    example: "snapshot restore backup.db --data-dir /var/lib/quorlet",
    load: async () => (await import("./commands/snapshotRestore.ts")).restore,
  },
  "snapshot status": {
    usage: "<file>",
    summary: "Tell what such a file holds",
    example: "snapshot status backup.db -w table",
    load: async () => (await snapshot()).status,
  },
  version: {
    usage: "",
    summary: "Tell the versions of this tool and of the API",
    example: "version",
    load: async () => (await import("./commands/version.ts")).version,
  },
};

// The commands of etcdutl, which work on files without a cluster. To add one, add a row here and a
// file in `commands`.
import type { CommandTable } from "../../commandLine/catalog/commandRow.ts";
import type { ClientRow } from "../command.ts";

const snapshot = () => import("../commands/snapshot.ts");

export const offlineCommands: CommandTable<ClientRow> = {
  completion: {
    usage: "<bash|fish|powershell|zsh>",
    summary: "Print a shell completion script",
    example: "completion bash",
    load: async () => (await import("../commands/completion.ts")).completion,
  },
  defrag: {
    summary: "Defragment the data directory of a stopped member",
    example: "defrag --data-dir /var/lib/quorlet",
    topic: "Storage",
    load: async () => (await import("../commands/offlineDefrag.ts")).offlineDefrag,
  },
  hashkv: {
    usage: "<file>",
    summary: "Compute etcd's hash of the keys in a snapshot",
    example: "hashkv backup.db --rev 1000",
    topic: "Storage",
    load: async () => (await import("../commands/hashkv.ts")).hashkv,
  },
  "snapshot restore": {
    usage: "<file>",
    summary: "Restore a snapshot into a new data directory",
    example: "snapshot restore backup.db --data-dir /var/lib/quorlet",
    load: async () => (await import("../commands/snapshotRestore.ts")).restore,
  },
  "snapshot status": {
    usage: "<file>",
    summary: "Show the hash, revision and size of a snapshot",
    example: "snapshot status backup.db -w table",
    load: async () => (await snapshot()).status,
  },
  version: {
    summary: "Print the tool and API versions",
    example: "version",
    load: async () => (await import("../commands/version.ts")).version,
  },
};

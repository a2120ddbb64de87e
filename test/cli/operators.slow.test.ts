// Compares the member, endpoint and maintenance commands with etcdctl.
import { compareOnBoth, forms, type Line } from "./sameLines.ts";

const fails = true;
const sameCluster = true;

const members: readonly Line[] = [
  ...forms.map((form) => ({ args: `member list -w ${form}`, sameCluster })),
  { args: "member list -w protobuf", sameCluster },
  { args: "member list --hex", sameCluster },
  { args: "member list -w json --hex", sameCluster },
  { args: "member add", fails },
  { args: "member add m2", fails },
  { args: "member add m2 http://127.0.0.1:9 x", fails },
  { args: "member add m2 --learner --peer-urls=http://127.0.0.1:9" },
  { args: "member list", sorted: true },
  { args: "member update $1 --peer-urls=http://127.0.0.1:9,http://127.0.0.2:9" },
  { args: "member update $1", fails },
  { args: "member update", fails },
  { args: "member promote $1", fails },
  { args: "member promote 1234", fails },
  { args: "member remove $1" },
  { args: "member remove $1", fails },
  { args: "member remove", fails },
  { args: "member remove xyz", fails },
  { args: "member remove 1234 -w json", fails },
  { args: "member bogus", usage: true },
];

const endpoints: readonly Line[] = [
  { args: "put a b" },
  ...forms.map((form) => ({ args: `endpoint health -w ${form}` })),
  ...forms.map((form) => ({ args: `endpoint hashkv -w ${form}`, sameCluster })),
  ...["health", "status", "hashkv"].map((subcommand) => ({
    args: `endpoint ${subcommand} -w protobuf`,
    fails,
  })),
  { args: "endpoint hashkv --rev=100000", fails },
  { args: "endpoint hashkv --cluster", sameCluster },
  { args: "endpoint health --cluster" },
  { args: "endpoint status", sameCluster },
  { args: "endpoint status --cluster -w table", sameCluster },
  { args: "endpoint status -w fields", sameCluster },
  { args: "endpoint status -w json", sameCluster },
];

const maintenance: readonly Line[] = [
  ...forms.map((form) => ({ args: `alarm list -w ${form}`, fails: form === "table" })),
  { args: "alarm list -w protobuf", sameCluster },
  { args: "alarm list more", fails },
  { args: "alarm disarm" },
  { args: "alarm disarm more", fails },
  { args: "defrag" },
  { args: "defrag --cluster" },
  { args: "put a 1" },
  { args: "put a 2" },
  { args: "compaction", fails },
  { args: "compaction soon", fails },
  { args: "compaction 100000", fails },
  { args: "compaction 3 --physical" },
  { args: "compaction 3", fails },
  { args: "compact 4 -w json" },
  { args: "move-leader", fails },
  { args: "move-leader xyz", fails },
  { args: "move-leader 1234", fails },
  { args: "snapshot save", fails },
  { args: "snapshot save /no-such-folder/s.db", fails },
  { args: "snapshot status", fails },
  { args: "snapshot status /no-such-folder/s.db", fails },
  { args: "make-mirror", fails },
  { args: "make-mirror a b", fails },
];

compareOnBoth("members", members);
compareOnBoth("endpoints", endpoints);
compareOnBoth("maintenance", maintenance);

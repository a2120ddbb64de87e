// Compares the member, endpoint and maintenance commands with etcdctl.
import { compareOnBoth, forms, type Line } from "./sameLines.ts";

const sameCluster = true;

const members: readonly Line[] = [
  ...forms.map((form) => ({ args: `member list -w ${form}`, sameCluster })),
  { args: "member list -w protobuf", sameCluster },
  { args: "member list --hex", sameCluster },
  { args: "member list -w json --hex", sameCluster },
  { args: "member add" },
  { args: "member add m2" },
  { args: "member add m2 http://127.0.0.1:9 x" },
  { args: "member add m2 --learner --peer-urls=http://127.0.0.1:9" },
  { args: "member list", sorted: true },
  { args: "member update $1 --peer-urls=http://127.0.0.1:9,http://127.0.0.2:9" },
  { args: "member update $1" },
  { args: "member update" },
  { args: "member promote $1" },
  { args: "member promote 1234" },
  { args: "member remove $1" },
  { args: "member remove $1" },
  { args: "member remove" },
  { args: "member remove xyz" },
  { args: "member remove 1234 -w json" },
  { args: "member bogus", usage: true },
];

const endpoints: readonly Line[] = [
  { args: "put a b" },
  ...forms.map((form) => ({ args: `endpoint health -w ${form}` })),
  ...forms.map((form) => ({ args: `endpoint hashkv -w ${form}`, sameCluster })),
  ...["health", "status", "hashkv"].map((subcommand) => ({
    args: `endpoint ${subcommand} -w protobuf`,
  })),
  { args: "endpoint hashkv --rev=100000" },
  { args: "endpoint hashkv --cluster", sameCluster },
  { args: "endpoint health --cluster" },
  { args: "endpoint status", sameCluster },
  { args: "endpoint status --cluster -w table", sameCluster },
  { args: "endpoint status -w fields", sameCluster },
  { args: "endpoint status -w json", sameCluster },
];

const maintenance: readonly Line[] = [
  ...forms.map((form) => ({ args: `alarm list -w ${form}` })),
  { args: "alarm list -w protobuf", sameCluster },
  { args: "alarm list more" },
  { args: "alarm disarm" },
  { args: "alarm disarm more" },
  { args: "defrag" },
  { args: "defrag --cluster" },
  { args: "put a 1" },
  { args: "put a 2" },
  { args: "compaction" },
  { args: "compaction soon" },
  { args: "compaction 100000" },
  { args: "compaction 3 --physical" },
  { args: "compaction 3" },
  { args: "compact 4 -w json" },
  { args: "move-leader" },
  { args: "move-leader xyz" },
  { args: "move-leader 1234" },
  { args: "snapshot save" },
  { args: "snapshot save /no-such-folder/s.db" },
  { args: "snapshot status" },
  { args: "snapshot status /no-such-folder/s.db" },
  { args: "make-mirror" },
  { args: "make-mirror a b" },
];

compareOnBoth("members", members);
compareOnBoth("endpoints", endpoints);
compareOnBoth("maintenance", maintenance);

// What operators ask: the same lines by etcdctl and by ours.
import { compareOnBoth, forms, type Line } from "./sameLines.ts";

const together = true;

const members: readonly Line[] = [
  ...forms.map((form) => ({ args: `member list -w ${form}`, together })),
  { args: "member list -w protobuf", together },
  { args: "member list --hex", together },
  { args: "member list -w json --hex", together },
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
  ...forms.map((form) => ({ args: `endpoint hashkv -w ${form}`, together })),
  ...["health", "status", "hashkv"].map((verb) => ({ args: `endpoint ${verb} -w protobuf` })),
  { args: "endpoint hashkv --rev=100000" },
  { args: "endpoint hashkv --cluster", together },
  { args: "endpoint health --cluster" },
  { args: "endpoint status", together },
  { args: "endpoint status --cluster -w table", together },
  { args: "endpoint status -w fields", together },
  { args: "endpoint status -w json", together },
];

const maintenance: readonly Line[] = [
  ...forms.map((form) => ({ args: `alarm list -w ${form}` })),
  { args: "alarm list -w protobuf", together },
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

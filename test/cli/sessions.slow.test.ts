// Compares txn, lease, lock, elect and watch with etcdctl.
import { compareOnBoth, forms, type Line } from "./sameLines.ts";

const fails = true;

const wholeTxn = `mod("k1") = "0"
 ver("k1")  <   "7"

put k1 "hello \\"world\\""
get k1
del k0 --prev-kv
get k1 --keys-only

get k2

`;

const transactions: readonly Line[] = [
  ...forms.flatMap((form) => [
    { args: "put k0 deleted" },
    { args: "del k1" },
    { args: `txn -w ${form}`, input: wholeTxn, fails: form === "table" },
  ]),
  { args: "txn --interactive", input: wholeTxn },
  { args: "txn -i", input: 'c("k1") > "9"\n\nput k1 x\n\nput k2 y\nget --prefix k\n\n' },
  { args: "txn", input: 'value("k2") = "y"\n\n\n\n' },
  { args: "txn", input: 'val("k2") != "\\x79"\n\n\n\n' },
  { args: "txn", input: 'create("k2") = "1"\n\n\n\n' },
  { args: "txn", input: 'version("k2") > "0"\n\nput -- -k v\n\n\n' },
  { args: "txn", input: "", fails },
  { args: "txn", input: "\n\n", fails },
  { args: "txn", input: "\n\n\n" },
  { args: "txn", input: 'mod("k1") = "0"', fails },
  { args: "txn", input: 'bogus("k1") = "0"\n\n\n\n', fails },
  { args: "txn", input: "bogus\n\n\n\n", fails },
  { args: "txn", input: 'mod(k1) = "0"\n\n\n\n', fails },
  { args: "txn", input: 'mod("k1") = 0\n\n\n\n', fails },
  { args: "txn", input: 'mod("k1")="0"\n\n\n\n', fails },
  { args: "txn", input: 'mod("k1") = "x"\n\n\n\n', fails },
  { args: "txn", input: "\nput k\n\n\n", fails },
  { args: "txn", input: "\nget\n\n\n", fails },
  { args: "txn", input: "\nwatch k\n\n\n", fails },
  { args: "txn", input: "\nput k 1\nput k 2\n\n\n", fails },
  { args: "txn more", fails },
];

const leases: readonly Line[] = [
  { args: "lease grant 1000" },
  { args: "put leased/a 1 --lease=$1" },
  { args: "put leased/b 1 --lease=$1" },
  { args: "get leased/a -w json", sameCluster: true },
  { args: "lease grant 1000 -w json" },
  { args: "lease grant 1000 -w fields" },
  { args: "lease grant 1000 -w table", fails },
  { args: "lease grant", fails },
  { args: "lease grant soon", fails },
  { args: "lease grant 99999999999", fails },
  { args: "lease keep-alive $1 --once" },
  { args: "lease keep-alive $1 --once -w json" },
  { args: "lease keep-alive --once -w fields $1" },
  { args: "lease keep-alive 1234 --once", fails },
  { args: "lease keep-alive 1234" },
  { args: "lease keep-alive", fails },
  { args: "lease timetolive 1234" },
  { args: "lease timetolive 1234 -w json" },
  { args: "lease timetolive 1234 --keys -w fields" },
  { args: "lease timetolive", fails },
  { args: "lease timetolive xyz", fails },
  { args: "lease list", sorted: true },
  { args: "lease list -w fields", sameCluster: true },
  { args: "lease list -w json", sameCluster: true },
  { args: "lease list -w protobuf", sameCluster: true },
  { args: "lease revoke $1" },
  { args: "lease revoke $1", fails },
  { args: "get leased --prefix" },
  { args: "lease revoke", fails },
  { args: "lease revoke 1 2", fails },
  { args: "lease revoke xyz", fails },
];

const locks: readonly Line[] = [
  { args: "lock", fails },
  { args: ["lock", "l", "--", "sh", "-c", "dirname $ETCD_LOCK_KEY; echo $ETCD_LOCK_REV"] },
  { args: ["lock", "l", "--", "sh", "-c", "exit 7"], fails },
  { args: ["lock", "l", "--", "sh", "-c", "kill -9 $$"], fails },
  { args: "lock l no-such-program", fails },
  { args: "elect", fails },
  { args: "elect a", fails },
  { args: "elect a b -l", fails },
  { args: "elect a b c", fails },
];

const watches: readonly Line[] = [
  { args: "put w/1 one" },
  { args: "put w/1 eins" },
  { args: "del w/1" },
  {
    args: [
      ...["watch", "w/", "--prefix", "--prev-kv", "--rev=1", "--", "sh", "-c"],
      'env | grep ETCD_WATCH | sort; test "$ETCD_WATCH_EVENT_TYPE" = \'"PUT"\'',
    ],
    fails,
  },
  { args: "watch", fails },
  { args: "watch w/1 --", fails },
  { args: "watch w/1 w/2 --prefix", fails },
  { args: "watch -i", input: "\nput a b\nwatch\n", fails },
  { args: "compaction 4" },
  ...forms.slice(0, 3).map((form) => ({ args: `watch w/1 --rev=2 -w ${form}`, fails })),
  { args: "watch w/1 --rev=2 -w protobuf", sameCluster: true, fails },
];

compareOnBoth("transactions", transactions);
compareOnBoth("leases", leases);
compareOnBoth("locks", locks);
compareOnBoth("watches", watches);

// The commands for a running cluster. To add one, add a row here, or in offlineCommands.ts if it works
// on files, and a file in `commands`.
import type { CommandTable } from "./command.ts";
// Commands that scripts call often are imported here. The others are loaded when they are used,
// since each file adds a millisecond to every command.
import { del, get, put } from "./commands/kv.ts";

const auth = () => import("./commands/auth.ts");
const check = () => import("./commands/check.ts");
const downgrade = () => import("./commands/downgrade.ts");
const endpoint = () => import("./commands/endpoint.ts");
const lease = () => import("./commands/lease.ts");
const maintenance = () => import("./commands/maintenance.ts");
const member = () => import("./commands/member.ts");
const role = () => import("./commands/role.ts");
const snapshot = () => import("./commands/snapshot.ts");
const user = () => import("./commands/user.ts");

export const commands: CommandTable = {
  "alarm disarm": {
    usage: "",
    summary: "Let writes in again after an alarm",
    example: "alarm disarm",
    load: async () => (await maintenance()).alarmDisarm,
  },
  "alarm list": {
    usage: "",
    summary: "List what members raised an alarm for",
    example: "alarm list",
    load: async () => (await maintenance()).alarmList,
  },
  "auth disable": {
    usage: "",
    summary: "Let everybody do everything again",
    example: "auth disable --user root",
    load: async () => (await auth()).disable,
  },
  "auth enable": {
    usage: "",
    summary: "Ask for users and passwords from now on; the user root must exist",
    example: "auth enable",
    load: async () => (await auth()).enable,
  },
  "auth status": {
    usage: "",
    summary: "Tell whether users are asked for",
    example: "auth status",
    load: async () => (await auth()).status,
  },
  "check datascale": {
    usage: "",
    summary: "Tell what memory a server needs for many keys",
    example: "check datascale --load=s",
    load: async () => (await check()).datascale,
  },
  "check perf": {
    usage: "",
    summary: "Put load on the cluster for a minute, and judge how it answers",
    example: "check perf --load=m",
    load: async () => (await check()).perf,
  },
  compaction: {
    usage: "<revision>",
    summary: "Forget the history before a revision",
    example: "compaction 120000",
    aliases: ["compact"],
    load: async () => (await maintenance()).compaction,
  },
  defrag: {
    usage: "",
    summary: "Give back to the disk what compactions freed",
    example: "defrag --cluster",
    load: async () => (await maintenance()).defrag,
  },
  del: {
    usage: "<key> [range_end]",
    summary: "Delete a key, or all keys of a range",
    example: "del --prefix web/",
    binaryFrom: 0,
    load: async () => del,
  },
  "downgrade cancel": {
    usage: "",
    summary: "End a downgrade that is under way",
    example: "downgrade cancel",
    load: async () => (await downgrade()).cancel,
  },
  "downgrade enable": {
    usage: "<version>",
    summary: "Prepare the cluster for the version before",
    example: "downgrade enable 3.5",
    load: async () => (await downgrade()).enable,
  },
  "downgrade validate": {
    usage: "<version>",
    summary: "Tell whether the cluster can go back to a version",
    example: "downgrade validate 3.5",
    load: async () => (await downgrade()).validate,
  },
  elect: {
    usage: "<election> [proposal]",
    summary: "Stand for an election and lead until interrupted; with -l tell who leads",
    example: "elect scheduler host-1",
    binaryFrom: 0,
    load: async () => (await import("./commands/elect.ts")).elect,
  },
  "endpoint hashkv": {
    usage: "",
    summary: "Tell the hash of what each member holds: equal members hold the same",
    example: "endpoint hashkv --cluster",
    load: async () => (await endpoint()).hashKv,
  },
  "endpoint health": {
    usage: "",
    summary: "Try whether each member takes part in reads and writes",
    example: "endpoint health --cluster",
    load: async () => (await endpoint()).health,
  },
  "endpoint status": {
    usage: "",
    summary: "Tell who leads, and how large and how far each member is",
    example: "endpoint status --cluster -w table",
    load: async () => (await endpoint()).status,
  },
  get: {
    usage: "<key> [range_end]",
    summary: "Read a key, or all keys of a range",
    example: "get --prefix web/ --limit=10",
    binaryFrom: 0,
    load: async () => get,
  },
  "lease grant": {
    usage: "<ttl>",
    summary: "Make a lease; its keys go when it has not been renewed for so many seconds",
    example: "lease grant 60",
    load: async () => (await lease()).grant,
  },
  "lease keep-alive": {
    usage: "<lease>",
    summary: "Renew a lease again and again",
    example: "lease keep-alive 32695410dcc0ca06",
    load: async () => (await lease()).keepAlive,
  },
  "lease list": {
    usage: "",
    summary: "List the leases",
    example: "lease list",
    load: async () => (await lease()).list,
  },
  "lease revoke": {
    usage: "<lease>",
    summary: "End a lease, and delete its keys",
    example: "lease revoke 32695410dcc0ca06",
    load: async () => (await lease()).revoke,
  },
  "lease timetolive": {
    usage: "<lease>",
    summary: "Tell how long a lease still lives",
    example: "lease timetolive 32695410dcc0ca06 --keys",
    load: async () => (await lease()).timeToLive,
  },
  lock: {
    usage: "<lock> [-- command arg ...]",
    summary: "Hold a lock until interrupted, or while a command runs",
    example: "lock backup -- ./backup.sh --all",
    binaryFrom: 0,
    load: async () => (await import("./commands/lock.ts")).lock,
  },
  "make-mirror": {
    usage: "<destination>",
    summary: "Copy keys to another cluster, and go on with every change",
    example: "make-mirror --prefix web/ backup.example:2379",
    load: async () => (await import("./commands/makeMirror.ts")).makeMirror,
  },
  "member add": {
    usage: "<name>",
    summary: "Tell the cluster of a member that will join it",
    example: "member add m4 --peer-urls=http://10.0.0.4:2380",
    load: async () => (await member()).add,
  },
  "member list": {
    usage: "",
    summary: "List the members",
    example: "member list -w table",
    load: async () => (await member()).list,
  },
  "member promote": {
    usage: "<member>",
    summary: "Let a learner vote",
    example: "member promote 8e9e05c52164694d",
    load: async () => (await member()).promote,
  },
  "member remove": {
    usage: "<member>",
    summary: "Take a member out of the cluster for good",
    example: "member remove 8e9e05c52164694d",
    load: async () => (await member()).remove,
  },
  "member update": {
    usage: "<member>",
    summary: "Tell where a member is from now on",
    example: "member update 8e9e05c52164694d --peer-urls=http://10.0.0.5:2380",
    load: async () => (await member()).update,
  },
  "move-leader": {
    usage: "<member>",
    summary: "Let another member lead",
    example: "move-leader 8e9e05c52164694d",
    load: async () => (await maintenance()).moveLeader,
  },
  put: {
    usage: "<key> <value>",
    summary: "Write a key; without a value, what comes in on standard input",
    example: "put greeting hello",
    binaryFrom: 0,
    load: async () => put,
  },
  revert: {
    usage: "",
    summary: "Put keys back as they were at a revision",
    example: "revert --prefix app/ --to-revision 120000 --dry-run",
    load: async () => (await import("./commands/revert.ts")).revert,
  },
  "role add": {
    usage: "<role>",
    summary: "Make a role",
    example: "role add web",
    load: async () => (await role()).add,
  },
  "role delete": {
    usage: "<role>",
    summary: "Delete a role",
    example: "role delete web",
    load: async () => (await role()).remove,
  },
  "role get": {
    usage: "<role>",
    summary: "Show what a role allows",
    example: "role get web",
    load: async () => (await role()).get,
  },
  "role grant-permission": {
    usage: "<role> <read|write|readwrite> <key> [range_end]",
    summary: "Allow a role to read or write keys",
    example: "role grant-permission web readwrite --prefix web/",
    binaryFrom: 1,
    load: async () => (await role()).grantPermission,
  },
  "role list": {
    usage: "",
    summary: "List the roles",
    example: "role list",
    load: async () => (await role()).list,
  },
  "role revoke-permission": {
    usage: "<role> <key> [range_end]",
    summary: "Take back what a role allows",
    example: "role revoke-permission web --prefix web/",
    binaryFrom: 1,
    load: async () => (await role()).revokePermission,
  },
  "snapshot save": {
    usage: "<file>",
    summary: "Save all that a member holds to a file",
    example: "snapshot save backup.db",
    load: async () => (await snapshot()).save,
  },
  top: {
    usage: "",
    summary: "Show the members as they are now: who leads, lag, calls, size, alarms",
    example: "top --sort=lag",
    load: async () => (await import("./commands/top.ts")).top,
  },
  txn: {
    usage: "",
    summary: "Compare and write at once; the lines come in on standard input",
    example: "txn --interactive",
    load: async () => (await import("./commands/txn.ts")).txn,
  },
  "user add": {
    usage: "<user>",
    summary: "Make a user; the password is asked for",
    example: "user add alice",
    load: async () => (await user()).add,
  },
  "user delete": {
    usage: "<user>",
    summary: "Delete a user",
    example: "user delete alice",
    load: async () => (await user()).remove,
  },
  "user get": {
    usage: "<user>",
    summary: "Show the roles of a user",
    example: "user get alice --detail",
    load: async () => (await user()).get,
  },
  "user grant-role": {
    usage: "<user> <role>",
    summary: "Give a user a role",
    example: "user grant-role alice web",
    load: async () => (await user()).grantRole,
  },
  "user list": {
    usage: "",
    summary: "List the users",
    example: "user list",
    load: async () => (await user()).list,
  },
  "user passwd": {
    usage: "<user>",
    summary: "Change a password",
    example: "user passwd alice",
    load: async () => (await user()).passwd,
  },
  "user revoke-role": {
    usage: "<user> <role>",
    summary: "Take a role back from a user",
    example: "user revoke-role alice web",
    load: async () => (await user()).revokeRole,
  },
  watch: {
    usage: "<key> [range_end] [-- command arg ...]",
    summary: "Tell changes as they happen, and run a command for each",
    example: "watch --prefix web/ -- ./reload.sh",
    binaryFrom: 0,
    load: async () => (await import("./commands/watch.ts")).watch,
  },
};

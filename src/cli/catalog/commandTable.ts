// The commands for a running cluster. To add one, add a row here, or in offlineCommands.ts if it
// works on files, and a file in `commands`.
import type { CommandTable } from "../../commandLine/catalog/commandRow.ts";
import type { ClientRow } from "../command.ts";
import { del, get, put } from "../commands/keys/kv.ts";

// Commands that scripts call often are imported here. The others are loaded when they are used,
// since each file adds a millisecond to every command.

const auth = () => import("../commands/auth/auth.ts");
const browse = () => import("../commands/keys/browse.ts");
const check = () => import("../commands/check.ts");
const downgrade = () => import("../commands/downgrade.ts");
const endpoint = () => import("../commands/endpoint.ts");
const fault = () => import("../commands/fault.ts");
const lease = () => import("../commands/concurrency/lease.ts");
const config = () => import("../commands/config.ts");
const quota = () => import("../commands/quota.ts");
const maintenance = () => import("../commands/maintenance.ts");
const member = () => import("../commands/member.ts");
const role = () => import("../commands/auth/role.ts");
const snapshot = () => import("../commands/snapshot.ts");
const stoppedJobs = () => import("../commands/queue/stoppedJobs.ts");
const transfer = () => import("../commands/keys/transfer.ts");
const user = () => import("../commands/auth/user.ts");

export const commands: CommandTable<ClientRow> = {
  "alarm disarm": {
    summary: "Clear all alarms",
    example: "alarm disarm",
    load: async () => (await maintenance()).alarmDisarm,
  },
  "alarm list": {
    summary: "List active alarms",
    example: "alarm list",
    load: async () => (await maintenance()).alarmList,
  },
  "auth disable": {
    summary: "Disable authentication",
    example: "auth disable --user root",
    load: async () => (await auth()).disable,
  },
  "auth enable": {
    summary: "Enable authentication (requires the root user)",
    example: "auth enable",
    load: async () => (await auth()).enable,
  },
  "auth status": {
    summary: "Show whether authentication is enabled",
    example: "auth status",
    load: async () => (await auth()).status,
  },
  "check datascale": {
    summary: "Measure the memory used for a large number of keys",
    example: "check datascale --load=s",
    load: async () => (await check()).datascale,
  },
  "check perf": {
    summary: "Check write throughput and latency for one minute",
    example: "check perf --load=m",
    load: async () => (await check()).perf,
  },
  compaction: {
    usage: "[revision]",
    summary: "Discard the history before a revision or time",
    example: "compaction 120000",
    topic: "Storage",
    aliases: ["compact"],
    load: async () => (await import("../commands/keys/compaction.ts")).compaction,
  },
  "config get": {
    usage: "<name>",
    summary: "Print the value of a setting",
    example: "config get retention",
    load: async () => (await config()).get,
  },
  "config list": {
    summary: "List the settings, and the flags that override them",
    example: "config list",
    load: async () => (await config()).list,
  },
  "config set": {
    usage: "<name> <value>",
    summary: "Change a setting on all members",
    example: "config set retention 72h",
    load: async () => (await config()).set,
  },
  "config unset": {
    usage: "<name>",
    summary: "Restore the default of a setting",
    example: "config unset retention",
    load: async () => (await config()).unset,
  },
  defrag: {
    summary: "Reclaim the disk space freed by compaction",
    example: "defrag --cluster",
    topic: "Storage",
    load: async () => (await maintenance()).defrag,
  },
  del: {
    usage: "<key> [range_end]",
    summary: "Delete a key or a range of keys",
    example: "del --prefix web/",
    topic: "Keys",
    firstBinaryArgument: 0,
    load: async () => del,
  },
  doctor: {
    summary: "Check links, disks, clocks and certificates",
    example: "doctor --endpoints=host1:2379",
    topic: "Diagnosis",
    load: async () => (await import("../commands/doctor.ts")).doctor,
  },
  "downgrade cancel": {
    summary: "Cancel the downgrade in progress",
    example: "downgrade cancel",
    load: async () => (await downgrade()).cancel,
  },
  "downgrade enable": {
    usage: "<version>",
    summary: "Start a downgrade to an earlier version",
    example: "downgrade enable 3.6",
    load: async () => (await downgrade()).enable,
  },
  "downgrade validate": {
    usage: "<version>",
    summary: "Check whether the cluster can be downgraded",
    example: "downgrade validate 3.6",
    load: async () => (await downgrade()).validate,
  },
  du: {
    usage: "[prefix]",
    summary: "Show the keys, bytes and history of each prefix",
    example: "du web/ --depth 2",
    topic: "Diagnosis",
    firstBinaryArgument: 0,
    load: async () => (await import("../commands/keys/du.ts")).du,
  },
  elect: {
    usage: "<election> [proposal]",
    summary: "Campaign in a leader election, or observe it",
    example: "elect scheduler host-1",
    topic: "Leases",
    firstBinaryArgument: 0,
    load: async () => (await import("../commands/concurrency/elect.ts")).elect,
  },
  "endpoint hashkv": {
    summary: "Print the hash of each endpoint's key history",
    example: "endpoint hashkv --cluster",
    load: async () => (await endpoint()).hashKv,
  },
  "endpoint health": {
    summary: "Check the health of each endpoint",
    example: "endpoint health --cluster",
    load: async () => (await endpoint()).health,
  },
  "endpoint status": {
    summary: "Show the role, size and Raft index of each endpoint",
    example: "endpoint status --cluster -w table",
    load: async () => (await endpoint()).status,
  },
  export: {
    summary: "Write keys to standard output as JSON Lines",
    example: "export --prefix web/ > keys.jsonl",
    topic: "Keys",
    load: async () => (await transfer()).exportKeys,
  },
  "fault delay-client": {
    usage: "<proxy>",
    summary: "Delay the traffic of a proxy's clients",
    example: "fault delay-client worker --latency 40ms",
    load: async () => (await fault()).delayClient,
  },
  "fault flap": {
    usage: "<member> [peer]",
    summary: "Repeatedly disconnect and reconnect a member",
    example: "fault flap m1 --period 4s",
    load: async () => (await fault()).flap,
  },
  "fault fill-disk": {
    usage: "<member>",
    summary: "Simulate a full disk",
    example: "fault fill-disk m1",
    load: async () => (await fault()).fillDisk,
  },
  "fault hang-disk": {
    usage: "<member>",
    summary: "Simulate a disk that stops responding",
    example: "fault hang-disk m1",
    load: async () => (await fault()).hangDisk,
  },
  "fault heal": {
    summary: "End all faults; killed members stay down",
    example: "fault heal",
    load: async () => (await fault()).heal,
  },
  "fault isolate-client": {
    usage: "<proxy>",
    summary: "Stop the traffic of a proxy's clients",
    example: "fault isolate-client worker",
    load: async () => (await fault()).isolateClient,
  },
  "fault kill": {
    usage: "<member>",
    summary: "Crash a member",
    example: "fault kill leader",
    load: async () => (await fault()).kill,
  },
  "fault list": {
    summary: "List the active faults",
    example: "fault list",
    load: async () => (await fault()).list,
  },
  "fault lose-response": {
    usage: "<proxy>",
    summary: "Apply a proxy's next write and lose the response",
    example: "fault lose-response worker",
    load: async () => (await fault()).loseResponse,
  },
  "fault partition": {
    usage: "<member> [peer]",
    summary: "Disconnect a member from one peer or from all",
    example: "fault partition m1 m2 --one-way",
    load: async () => (await fault()).partition,
  },
  "fault pause": {
    usage: "<member>",
    summary: "Suspend a member for five seconds",
    example: "fault pause leader",
    load: async () => (await fault()).pause,
  },
  "fault proxy": {
    usage: "<name>",
    summary: "Open and print endpoints for faults of one client",
    example: "fault proxy worker",
    load: async () => (await fault()).proxy,
  },
  "fault reset-client": {
    usage: "<proxy>",
    summary: "Reset the connections of a proxy's clients",
    example: "fault reset-client worker",
    load: async () => (await fault()).resetClient,
  },
  "fault restart": {
    usage: "<member>",
    summary: "Restart a killed member",
    example: "fault restart m1",
    load: async () => (await fault()).restart,
  },
  "fault slow-disk": {
    usage: "<member>",
    summary: "Simulate a slow disk",
    example: "fault slow-disk m1 --latency 50ms",
    load: async () => (await fault()).slowDisk,
  },
  "fault slow-link": {
    usage: "<member> [peer]",
    summary: "Add latency, jitter or a bandwidth limit",
    example: "fault slow-link m1 --latency 40ms --jitter 10ms",
    load: async () => (await fault()).slowLink,
  },
  get: {
    usage: "<key> [range_end]",
    summary: "Read a key or a range of keys",
    example: "get --prefix web/ --limit=10",
    topic: "Keys",
    firstBinaryArgument: 0,
    load: async () => get,
  },
  history: {
    usage: "<key>",
    summary: "Show the changes of a key since the last compaction",
    example: "history web/1",
    topic: "Keys",
    firstBinaryArgument: 0,
    load: async () => (await browse()).history,
  },
  import: {
    usage: "<file>",
    summary: "Write the keys of an export or a configuration file",
    example: "import keys.jsonl --dry-run",
    topic: "Keys",
    load: async () => (await transfer()).importKeys,
  },
  increment: {
    usage: "<key> [by]",
    summary: "Add to the number in a key, and print the result",
    example: "increment rate/ann --max 100 --ttl 1m",
    topic: "Keys",
    firstBinaryArgument: 0,
    takesNegativeNumbers: true,
    load: async () => (await import("../commands/keys/increment.ts")).increment,
  },
  "lease grant": {
    usage: "<ttl>",
    summary: "Create a lease with a TTL in seconds",
    example: "lease grant 60",
    load: async () => (await lease()).grant,
  },
  "lease keep-alive": {
    usage: "<lease>",
    summary: "Renew a lease until interrupted",
    example: "lease keep-alive 32695410dcc0ca06",
    load: async () => (await lease()).keepAlive,
  },
  "lease list": {
    summary: "List the leases",
    example: "lease list",
    load: async () => (await lease()).list,
  },
  "lease revoke": {
    usage: "<lease>",
    summary: "Revoke a lease and delete its keys",
    example: "lease revoke 32695410dcc0ca06",
    load: async () => (await lease()).revoke,
  },
  "lease timetolive": {
    usage: "<lease>",
    summary: "Show the remaining TTL of a lease",
    example: "lease timetolive 32695410dcc0ca06 --keys",
    load: async () => (await lease()).timeToLive,
  },
  lock: {
    usage: "<lock> [-- command arg ...]",
    summary: "Hold a lock until interrupted or a command exits",
    example: "lock backup -- ./backup.sh --all",
    topic: "Leases",
    firstBinaryArgument: 0,
    load: async () => (await import("../commands/concurrency/lock.ts")).lock,
  },
  ls: {
    usage: "[prefix]",
    summary: "List one level of keys, like a directory",
    example: "ls web/",
    topic: "Keys",
    firstBinaryArgument: 0,
    load: async () => (await browse()).ls,
  },
  "make-mirror": {
    usage: "<destination>",
    summary: "Continuously copy keys to another cluster",
    example: "make-mirror --prefix web/ backup.example:2379",
    topic: "Storage",
    load: async () => (await import("../commands/keys/makeMirror.ts")).makeMirror,
  },
  "member add": {
    usage: "<name>",
    summary: "Add a member to the cluster",
    example: "member add m4 --peer-urls=http://10.0.0.4:2380",
    load: async () => (await member()).add,
  },
  "member list": {
    summary: "List the members",
    example: "member list -w table",
    load: async () => (await member()).list,
  },
  "member promote": {
    usage: "<member>",
    summary: "Promote a learner to a voting member",
    example: "member promote m4",
    load: async () => (await member()).promote,
  },
  "member remove": {
    usage: "<member>",
    summary: "Permanently remove a member from the cluster",
    example: "member remove m2",
    load: async () => (await member()).remove,
  },
  "member update": {
    usage: "<member>",
    summary: "Change the peer URLs of a member",
    example: "member update m2 --peer-urls=http://10.0.0.5:2380",
    load: async () => (await member()).update,
  },
  "move-leader": {
    usage: "<member>",
    summary: "Transfer leadership to another member",
    example: "move-leader m2",
    topic: "Members",
    load: async () => (await maintenance()).moveLeader,
  },
  options: {
    summary: "List the flags that all commands accept",
    example: "options",
    load: async () => (await import("../commands/options.ts")).options,
  },
  put: {
    usage: "<key> <value>",
    summary: "Write a key; the value defaults to standard input",
    example: "put greeting hello",
    topic: "Keys",
    firstBinaryArgument: 0,
    load: async () => put,
  },
  revert: {
    summary: "Undo one revision, or restore keys to an earlier state",
    example: "revert --prefix app/ --to-time 1h --dry-run",
    topic: "Keys",
    load: async () => (await import("../commands/keys/revert.ts")).revert,
  },
  "queue discard": {
    usage: "<queue> [id ...]",
    summary: "Delete failed or invalid jobs",
    example: "queue discard mail --all",
    firstBinaryArgument: 0,
    load: async () => (await stoppedJobs()).discard,
  },
  "queue list": {
    usage: "<queue>",
    summary: "List jobs with their attempts, holders and errors",
    example: "queue list mail --state failed --values",
    firstBinaryArgument: 0,
    load: async () => (await import("../commands/queue/list.ts")).list,
  },
  "queue push": {
    usage: "<queue> [value]",
    summary: "Add a job; the value defaults to standard input",
    example: "queue push mail ann@example.com --delay 5m",
    firstBinaryArgument: 0,
    takesNegativeNumbers: true,
    load: async () => (await import("../commands/queue/push.ts")).push,
  },
  "queue retry": {
    usage: "<queue> [id ...]",
    summary: "Offer failed or invalid jobs again",
    example: "queue retry mail --all",
    firstBinaryArgument: 0,
    load: async () => (await stoppedJobs()).retry,
  },
  "queue status": {
    usage: "<queue>",
    summary: "Count the jobs in each state, and the idle workers",
    example: "queue status mail",
    firstBinaryArgument: 0,
    load: async () => (await import("../commands/queue/status.ts")).status,
  },
  "quota list": {
    summary: "List the quotas and their use",
    example: "quota list",
    load: async () => (await quota()).list,
  },
  "quota remove": {
    usage: "<prefix>",
    summary: "Remove the quota of a prefix",
    example: "quota remove /team-a/",
    firstBinaryArgument: 0,
    load: async () => (await quota()).remove,
  },
  "quota set": {
    usage: "<prefix>",
    summary: "Limit the bytes and keys of a prefix",
    example: "quota set /team-a/ --bytes 500MB --keys 100000",
    firstBinaryArgument: 0,
    load: async () => (await quota()).set,
  },
  "role add": {
    usage: "<role>",
    summary: "Create a role",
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
    summary: "Show the permissions of a role",
    example: "role get web",
    load: async () => (await role()).get,
  },
  "role grant-permission": {
    usage: "<role> <read|write|readwrite> <key> [range_end]",
    summary: "Grant a role access to a key or a range of keys",
    example: "role grant-permission web readwrite --prefix web/",
    firstBinaryArgument: 1,
    load: async () => (await role()).grantPermission,
  },
  "role list": {
    summary: "List the roles",
    example: "role list",
    load: async () => (await role()).list,
  },
  "role revoke-permission": {
    usage: "<role> <key> [range_end]",
    summary: "Revoke a permission from a role",
    example: "role revoke-permission web --prefix web/",
    firstBinaryArgument: 1,
    load: async () => (await role()).revokePermission,
  },
  "snapshot save": {
    usage: "<file>",
    summary: "Save a snapshot of a member's data to a file",
    example: "snapshot save backup.db",
    load: async () => (await snapshot()).save,
  },
  top: {
    summary: "Monitor members and the load by client and prefix",
    example: "top --sort=lag",
    topic: "Diagnosis",
    load: async () => (await import("../commands/top.ts")).top,
  },
  txn: {
    summary: "Run a transaction read from standard input",
    example: "txn --interactive",
    topic: "Keys",
    load: async () => (await import("../commands/keys/txn.ts")).txn,
  },
  ui: {
    summary: "Serve the dashboard on this machine",
    example: "ui --port=8379",
    topic: "Diagnosis",
    load: async () => (await import("../commands/ui.ts")).ui,
  },
  "user add": {
    usage: "<user>",
    summary: "Create a user",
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
    summary: "Grant a role to a user",
    example: "user grant-role alice web",
    load: async () => (await user()).grantRole,
  },
  "user list": {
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
    summary: "Revoke a role from a user",
    example: "user revoke-role alice web",
    load: async () => (await user()).revokeRole,
  },
  watch: {
    usage: "<key> [range_end] [-- command arg ...]",
    summary: "Print changes to keys, optionally running a command",
    example: "watch --prefix web/ -- ./reload.sh",
    topic: "Keys",
    firstBinaryArgument: 0,
    load: async () => (await import("../commands/keys/watch.ts")).watch,
  },
};

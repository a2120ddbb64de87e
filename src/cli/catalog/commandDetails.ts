// What `COMMAND --help` and the manual's list of commands say beyond a command's summary and flags.

import { twoColumns, wrap } from "../../commandLine/flags/helpLayout.ts";
import { settingTable } from "../../protocol/config/settings.ts";

/** A paragraph, or a list of terms with their meanings. */
export type Detail = string | readonly (readonly [term: string, meaning: string])[];

const check =
  "It requires an unused prefix, and deletes its keys also after Ctrl-C. It leaves the last 10% of the storage quota free.";
const faultMember = "A member is a name, an ID or the word leader.";
const faultLinks = `${faultMember} Without a peer, the fault affects all links of the member.`;
const stoppedJobs =
  "If an ID is not that of a failed or invalid job, the other jobs are still changed, and the exit code is 1.";

/** The keys are the names of the commands. */
export const commandDetails: Readonly<Record<string, readonly Detail[]>> = {
  "alarm list": [
    "A member with a full disk shows the alarms that it has applied, which may be out of date.",
  ],
  "backup list": [
    "Each period ends at the time up to which it is known to have every write. While the backup runs, that time can be an idle interval in the past.",
  ],
  "backup restore": [
    "A moment outside of all periods is an error that names the nearest recoverable ones. A --to-time within an idle interval after the end of the backup restores the latest state, with a warning. A restored cluster can repeat revision numbers; --period then selects which one is meant.",
    "An existing --out is replaced, unless it is the key file or belongs to a backup or a member. The file also has the history since its snapshot, so it can be larger than the cluster's store was.",
  ],
  "backup run": [
    "If the cluster and this process are lost together, so are the writes of one flush interval and one upload. SIGTERM stores the remaining writes first. While nothing is written, storing the time takes four requests per idle interval.",
    "A snapshot is taken before its interval ends if the writes since the last one exceed both its size and 256 MiB. With both --keep-for and --keep-snapshots, a file stays if either flag needs it.",
    "--scratch-dir holds one uncompressed, unencrypted snapshot while it is stored. The file is private and has no name. Avoid a directory in memory.",
    "--include-cas checks the CAs for changes at each flush interval. Snapshot files never contain them.",
  ],
  "backup verify": [
    "With --endpoints, --discovery-srv, --credentials or --data-dir, it also fails if the backup is far behind that cluster, or has last recorded another one. Variables alone select no cluster.",
  ],
  "config set": [
    'Every setting is off by default, and accepts the value off. History is a duration such as 72h or 7d, or a count such as "10000 revisions". Sizes are written as 500MB or 2GiB.',
    Object.entries(settingTable).map(([name, { help }]) => [name, help] as const),
  ],
  "gateway start": [
    "It only forwards bytes, so clients need the same credentials as for a member. They must not take their endpoints from the member list.",
    "With --follow, it also connects to the members as a client. It then learns added members, and closes the connections of a member that cannot serve while another one can.",
    "No flag but --password has a variable. The endpoints of a directory or of DNS are read once, at the start. SRV priorities apply, but weights do not.",
  ],
  "queue discard": [stoppedJobs],
  "queue list": [
    "It shows at most 12 lines of an error or a value, and quotes one with control characters. JSON has them in full, a value that is not UTF-8 as valueBase64, and times in milliseconds since 1970. If a state has more jobs than --limit, the command for its next page is printed to standard error; in JSON, next has the position for --after.",
  ],
  "queue push": [
    "It prints the ID of the job. The input is one value, and is stored unchanged, including a final line break.",
  ],
  "queue retry": [`The attempts count from the start. ${stoppedJobs}`],
  "queue status": [
    [
      ["WAITING", "Jobs that a worker can claim."],
      ["ACTIVE", "Jobs that a worker holds."],
      ["DELAYED", "Jobs that are offered later, as after a failed attempt."],
      ["FAILED", "Jobs that have used all their attempts."],
      ["INVALID", "Jobs whose values a worker could not decode."],
    ],
  ],
  "quota set": [
    "A limit that is not given stays as it is. Quotas must not overlap. Over its quota, a prefix rejects puts, but still allows reads and deletions.",
  ],
  "check datascale": [check],
  "check perf": [
    "It writes at a fixed rate, and applies etcdctl's thresholds for throughput and latency.",
    check,
  ],
  compaction: [
    "The keys remain readable as they were at --to-time. An age, or a time without a date, is rejected if this machine's clock is more than a second ahead of the cluster's.",
  ],
  completion: [
    "To enable the completion in your shell:",
    [
      ["bash", "In ~/.bashrc: source <(quorlet completion bash)"],
      ["zsh", "In ~/.zshrc, after compinit: source <(quorlet completion zsh)"],
      ["fish", "Save the output as ~/.config/fish/completions/quorlet.fish"],
      ["powershell", "In $PROFILE: quorlet completion powershell | Out-String | Invoke-Expression"],
    ],
  ],
  "credentials list": [
    "Each certificate is valid, revoked, expired or old-ca. One that a stopped member issued is listed from its first use on. A cluster lists up to 10,000 certificates, or 30,000 including renewals, and keeps 10,000 revocations; a CA rotation clears both.",
  ],
  "credentials renew": [
    "Without --endpoints or ETCDCTL_ENDPOINTS, it uses the members that DIR lists, and updates that list. Renewal fails if it would change who can read the files. The key and the certificate change together, except on Windows, or if a file is group-readable and GNU cp is missing.",
    "The daemon retries until the certificate has expired or is denied, and then exits with 1. It repeats the command of --exec until it has succeeded for the current certificate, also after a restart or another process's renewal.",
  ],
  "credentials revoke": [
    "To revoke a certificate that is not listed yet, print its serial number with: openssl x509 -noout -serial -in client.crt",
    "A client command with --data-dir issues itself a certificate for root, which is neither stored nor listed. Revoking root also disconnects such commands.",
  ],
  doctor: [
    "It exits with 1 if it finds a problem; notes and skipped checks do not affect the exit status. All requests together end within an explicit --command-timeout, or else within a minute. These columns can show a problem, and a dash marks a value that is not available:",
    [
      [
        "VERSION",
        "The Quorlet release, or else the etcd version. It must be equal on all members.",
      ],
      [
        "DISK",
        "The mean time of a log sync since the member started. The limit is 100 ms, if all syncs were slow or they total 10 s.",
      ],
      ["LAG", "Committed entries that the member has not applied. The limit is 5,000."],
      [
        "SKEW",
        "The difference from the median clock, less the measurement error. The limit is 1 s.",
      ],
      [
        "CERT",
        "Days until the peer certificate or the client port's chain expires. The minimum is 14.",
      ],
      ["QUOTA", "The share of the storage quota in use. The limit is 80%."],
    ],
    "If no member is running in --data-dir, doctor reads the directory's files instead of connecting, unless --endpoints is given. It changes nothing, and takes about as long as a start of the member. This works for the directories of all commands and releases. A stopped member counts as a problem.",
  ],
  du: [
    [
      [
        "KEYS, LIVE",
        "The existing keys, and the bytes of their names and current values. The store needs about 60 more bytes per revision, and has partly empty pages.",
      ],
      [
        "HISTORY",
        "The bytes of older versions and deletions. A compaction at the current revision removes them.",
      ],
      ["REVISIONS", "The puts and deletions that are stored, including the current versions."],
      ["VERSION", "The puts since the key was created, including compacted ones."],
    ],
    "A prefix ends at a separator, except one that starts the key or directly follows the given prefix. --depth is at most 32, and --limit at most 1,000. Keys are reported by their first 1,024 bytes. In JSON, a name that is not UTF-8 also has the field nameBase64.",
    "The member counts the keys that the user may read, at one revision, and sends no values. etcd cannot count, so du downloads its keys and values and shows no history. --from-snapshot holds the name of every selected key in memory, plus about 100 bytes.",
  ],
  export: [
    "The keys are those of one revision. Keys with a lease are marked with the field lease. A failed or interrupted export ends with a line that import refuses, unless its output is a terminal or a file that is still empty. SIGKILL leaves no such line, so also check the exit code.",
    "--from-snapshot reads a snapshot of Quorlet or etcd, or the db file of a stopped etcd. Decompress or decrypt the file first. The output equals that of a live export at the snapshot's revision. The names of the selected keys are held in memory, but no values.",
  ],
  "fault flap": [faultLinks],
  "fault kill": [faultMember],
  "fault partition": [faultLinks],
  "fault proxy": ["If a proxy with this name exists, only its endpoints are printed."],
  "fault slow-link": [faultLinks],
  history: [
    "Puts and deletions are printed oldest first, with their times if those are known. The output formats table and json are supported.",
  ],
  import: [
    "The file is an export, the output of etcdctl get -w json, or a flat JSON or YAML map; - is standard input. Other files need --format:",
    [
      [
        "yaml, json",
        "Nested maps and lists. Paths are joined with /, so db: {hosts: [a, b]} creates db/hosts/0 and db/hosts/1. Aliases and << are resolved. Empty maps and lists create no key.",
      ],
      [
        "env",
        "NAME=VALUE lines, as dotenv reads them. $NAME is not expanded. Syntax that tools read differently is an error: # within an unquoted value, an unquoted value that continues on the next line, and escapes other than \\n and \\r in double quotes.",
      ],
      ["properties", "Java properties in UTF-8. Keys keep their dots."],
      [
        "consul",
        "The output of consul kv export. Values are decoded from base64, and flags are not imported.",
      ],
    ],
    "Values keep their spelling: 007, no and 1.10 are stored as written. Duplicate keys are errors. The whole file is validated first, so an invalid file writes nothing. An import is not atomic; if the cluster fails during it, run the command again.",
    "Leases cannot be copied, so a file that has keys with a lease is an error. --skip-leased leaves such keys out. --keep-leased imports them as keys that never expire; a lock or an election with such a key stays blocked until the key is deleted.",
  ],
  init: [
    "The member listens on all interfaces, unless --advertise is a loopback address. With another peer port than 2380, its default name is HOST-PORT. Pass the name of a TCP load balancer in --tls-san. With a --cert-ttl below 28 days, doctor warns before each renewal.",
    "--production creates the user root without a password, enables authentication, and sets storage-quota to 2GiB, retention to 72h and retention-min to 5m. Each run does only what is missing, and keeps the values of config set and of flags. Before it enables authentication, it names the listed certificates that will lose all access.",
  ],
  join: [
    "The flags for the name, addresses and certificates work as in init. If two hosts join with the same name at the same time, one of them leaves again and fails.",
  ],
  increment: [
    "The amount is 1 unless it is given, and may be negative. A missing key counts as 0. If the result would exceed --max, the value is kept, and the exit status is 7. With --ttl, a key that has no lease then starts to expire, unless its value is above --max. The output formats json and fields are supported. etcd lacks this command's method.",
  ],
  lock: [
    "As under flock, the command inherits the input and, on Linux, the other open files, and lock exits with its code. If a signal has killed the command, lock waits for its other processes, and releases the lock. It then dies of that signal if it has received it too, and otherwise exits with 128 plus its number. A missing program gives 127, and one that cannot be started 126. Node.js reports an end by a real-time signal as the code 0.",
    "If the lock is lost, the command and, except on Windows, its other processes receive SIGTERM. lock waits for the command, and exits with 1. They also receive it if lock is killed, which needs /bin/sh, and if lock stays suspended for 60% of the TTL, as after Ctrl-Z, which needs Linux and /bin/bash. The signal does not reach daemons, as after setsid --fork, the processes of other users, or those that a service starts, as with docker run.",
    "lock passes SIGTERM, SIGINT and SIGHUP on to the command, once each, unless the command's whole process group has received them, which it detects with cat. Unless the command ignores the signal, lock then holds the lock until all its processes have ended, except daemons. Those that it leaves running without a signal receive SIGTERM: at once if the signal has killed it, and otherwise after 5 s. lock ignores other signals, except real-time signals and faults such as SIGSEGV. The command starts with no ignored signal, except SIGHUP under nohup.",
    "Under the name etcdctl, the command has no input, and receives SIGTERM only for a lost lock. The exit code is 255 if a signal has killed it.",
  ],
  probe: [
    "If --data-dir or ETCD_DATA_DIR is a directory of init or join, the check uses the member's own keys, and fails without a quorum or while an alarm is active. Otherwise it runs endpoint health with the ETCDCTL_ variables.",
  ],
  revert: [
    "--only-revision undoes one put, deletion or transaction. It lists and keeps the keys that have changed since, which does not affect the exit code. --to-revision and --to-time also undo every later write below the prefix.",
    "--only-revision is the mod_revision of the unwanted write, and --to-revision is one less than that of the first. To list the writes since revision M, run: quorlet watch --prefix app/ --rev M -w json",
    "A key that has a lease, or had one at that revision, is skipped, because it can belong to a lock, an election or a service registration. Before you pass --include-leased, stop the programs that use such keys. A key whose lease has expired is restored without a lease, and never expires.",
    "A revert is not atomic. If another client writes a key meanwhile, that key is kept and the exit code is 1. Run the command again to restore such keys or to resume after an interruption; replace an age with the printed revision.",
    "All changes are read before the first write. If they exceed 1 GiB or fill 90% of the memory, nothing is written: revert smaller prefixes.",
  ],
  "snapshot save": [
    "The snapshot has every write that was acknowledged before the command began. That needs a member with a quorum, and the command fails if no endpoint has one. --allow-stale omits this check for a single endpoint, and so does the name etcdctl.",
    "If the member in --data-dir is stopped, its files are read instead of connecting, unless --endpoints is given. This needs no quorum, keys or password, and changes nothing in the directory. The snapshot includes the whole log, also the last entries, which the member did not know to be committed: clients may have received an acknowledgement for them. If the other voters are a majority, they may have later writes, so --allow-stale is required. Of a directory of dev, the member with the newest log is saved. A damaged log or store is an error. The command temporarily needs twice the size of the data beside the file.",
    "--store-only needs no file but the store, and checks it as a start does. The snapshot lacks the writes that only the log has, even acknowledged ones. Of a directory of dev, the newest intact store is saved. snapshot restore --skip-hash-check reads a store's file data.mdb in the same way.",
    "An existing file is replaced only by a later snapshot of the same data. If the revision went back, the history differs, the cluster was restored, or the file is not a snapshot, it is kept as FILE.previous, followed by a number if that name is taken. A compaction can hide the difference between two clusters with the same members.",
  ],
  top: [
    "The exit code is 1 if no member was reachable at the last update. The rates and means of members cover the time since the previous update. A narrow terminal omits some of these columns:",
    [
      [
        "REQUESTS/S, LATENCY",
        "The throughput and mean server-side latency of reads and writes on all protocols.",
      ],
      ["BATCH", "Writes per log entry."],
      ["WAITING", "Pending writes and linearizable reads."],
      ["LOOP", "The longest delay of the event loop."],
      ["UNFLUSHED", "Bytes that are applied but not yet written to the store."],
      ["SLOW WATCHERS", "Watchers that are behind the current revision."],
      ["FULL IN", "The estimated time until the quota is reached."],
    ],
    "Four tables show the load of all members. By default, the client or prefix with the largest share of the requests or of the bytes comes first.",
    [
      [
        "CLIENT",
        "A user, or without one an address, with the leases that it last granted or renewed. HOST:* stands for many connections with one request each, and local for embedded clients and Unix sockets.",
      ],
      ["PREFIX", "A prefix, with the leases that have keys in it."],
      [
        "LAGGING WATCHER",
        "For each watch stream that lags, the watcher furthest behind, and whether it waits for its client to read.",
      ],
      [
        "SLOWEST",
        "The slowest requests of the last 30 seconds. Waiting for a lock or an election does not count.",
      ],
    ],
    "With -w json, each update is one line with the fields members, alarms, clients, prefixes, slowest and lagging. Keys that are not UTF-8 are hexadecimal after 0x. etcd does not report its load, so reportsLoad is false there.",
  ],
};

/** @returns the sections of a command's help text. */
export const detailSections = (name: string): readonly string[] =>
  (commandDetails[name] ?? []).map((detail) =>
    typeof detail === "string" ? `${wrap(detail)}\n` : twoColumns(detail),
  );

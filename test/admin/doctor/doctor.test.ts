// The diagnosis and the report of doctor for given states.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { diagnose, voterNotes } from "../../../src/admin/doctor/diagnosis.ts";
import type { MemberState, Status } from "../../../src/admin/doctor/memberState.ts";
import { runbooks, see } from "../../../src/admin/doctor/runbooks.ts";
import { reportLines } from "../../../src/cli/doctor/report.ts";
import {
  instanceHeader,
  instancesMax,
  PeerInstances,
} from "../../../src/server/peers/instances.ts";

/** Healthy members, of which the first has this status. */
function membersWith(first: Partial<Status>, count = 3): MemberState[] {
  const ids = Array.from({ length: count }, (_, at) => `${at + 1}`);
  const links = Object.fromEntries(
    ids.map((id) => [id, { state: "direct", roundTripMs: 120 } as const]),
  );
  const healthy: Status = {
    leader: "2",
    version: "1.0.0",
    commitIndex: 9_000,
    appliedIndex: 9_000,
    errors: [],
    links,
    clockOffsetMs: [60_000, 60_010],
  };
  const acceptingPeers = Object.fromEntries(ids.map((id) => [id, true]));

  return ids.map((id) => ({
    id,
    name: `m${id}`,
    isLearner: false,
    status: { ...healthy, ...(id === "2" && { acceptingPeers }), ...(id === "1" && first) },
  }));
}

test("long operations are listed with their progress, and are not problems", () => {
  const operations = [
    { kind: "defragment", ratio: 0.456, remainingSec: 39.2 },
    { kind: "snapshot_send", peer: "3", ratio: 0.1, remainingSec: 600 },
    { kind: "compaction", ratio: 0 },
  ];

  const text = reportLines(diagnose(membersWith({ operations }), (words) => words)).join("\n");

  assert.match(text, /^m1 is defragmenting: 45 %, about 40 s left\.$/m);
  assert.match(text, /^m3 is receiving a snapshot: 10 %, about 10 min left\.$/m);
  assert.match(text, /^m1 is compacting: 0 %\.$/m);
  assert.match(text, /No problems found/);
});

test("a member whose TLS handshake stalls is not to be replaced", () => {
  const adviceFor = (error: string): string => {
    const others = membersWith({}).map(({ status, ...member }) =>
      member.id === "3" || !status
        ? { ...member, error }
        : { ...member, status: { ...status, links: { 3: { state: "down" } } as const } },
    );
    return reportLines(diagnose(others, (words) => words)).join(" ");
  };

  assert.match(adviceFor("the connection attempt timed out"), /replace/);

  const advice = adviceFor("the connection opened, but the TLS handshake timed out");
  assert.match(advice, /MTU/);
  assert.doesNotMatch(advice, /replace/);
});

test("two members behind NAT depend on the member with the tunnel", () => {
  const members = membersWith({}).map(({ status, ...member }) =>
    status && member.id === "2"
      ? { ...member, status, tunnel: { url: "tunnel+https://a.example.org:443" } }
      : { ...member, error: "connection refused" },
  );
  assert.equal(diagnose(members).failuresTolerated, 0);
});

test("each fault is reported as one problem", () => {
  const rows: readonly (readonly [Partial<Status>, RegExp])[] = [
    [{}, /^$/],
    [{ clockOffsetMs: [58_000, 60_000] }, /^$/],
    [{ clockOffsetMs: [0, 10] }, /^m1 has a clock skew of at least 59990 ms/],
    [{ syncMs: 300, syncTotalMs: 900, fastSyncs: 0 }, /300 ms for a disk sync/],
    [{ syncMs: 150, syncTotalMs: 15_000, fastSyncs: 80 }, /150 ms for a disk sync/],
    [{ writeObstacle: "store backlog full" }, /until its store has caught up/],
    [{ writeObstacle: "commit stalled" }, /writes that do not commit/],
    [
      { disks: [{ directory: "log", sizeBytes: 1e9, availableBytes: 9e7 }] },
      /nearly full.*its log/,
    ],
    [{ disks: [{ directory: "log", sizeBytes: 1e9, availableBytes: 2e8 }] }, /^$/],
    [{ disks: [{ directory: "log", sizeBytes: 1e12, availableBytes: 1e10 }] }, /^$/],
    [{ acceptingPeers: { 3: false } }, /^m3 is connected to the leader, but does not accept/],
    [{ appliedIndex: 1 }, /8999 entries behind/],
    [{ quotaPercent: 91 }, /91% of its quota/],
    [{ version: "0.9.0" }, /different versions/],
    [{ peerCertificateDays: -1 }, /has expired/],
    [{ errors: ["memberID:1 alarm:NOSPACE "] }, /^m1 has raised the alarm NOSPACE.*alarm disarm/],
    [{ links: { 3: { state: "relayed" } } }, /between m1 and m3 is relayed/],
  ];

  for (const [status, expected] of rows) {
    const { problems } = diagnose(membersWith(status));
    assert.match(problems.flatMap(Object.values).join(" "), expected);
    assert.ok(problems.length <= 1, `${expected}`);
  }
});

test("without a quorum, the recoveries are ordered by the writes that they lose", () => {
  const members = membersWith({ leader: "0", links: {} }).map(({ status, ...member }, at) =>
    at === 0 && status ? { ...member, status } : { ...member, error: "refused" },
  );

  const [first, ...others] = diagnose(members).problems.map(({ remedy }) => remedy);

  assert.match(
    first ?? "",
    /^First start .* newest log.* a backup .* only if no member has its data/,
  );
  assert.doesNotMatch(others.join(" "), /remove|replace/);
  assert.match(others.join(" "), /Keep its data directory/);
});

test("a full store is reported for each member, with the compaction command only once", () => {
  const full = { quotaPercent: 100, compactableRevision: 9, errors: ["memberID:1 alarm:NOSPACE "] };
  const members = membersWith({}).map((member) => ({
    ...member,
    status: { ...(member.status as Status), ...full },
  }));

  const [first, ...others] = diagnose(members).problems.map(({ remedy }) => remedy);
  assert.match(first ?? "", /quorlet compaction 9/);
  assert.equal(others.length, 3);
  for (const remedy of others) assert.doesNotMatch(remedy, /quorlet compaction 9/);
});

test("a setting that differs is reported with the value of each member that has it", () => {
  const members = membersWith({}, 4).map((member, at) => {
    const settings = at === 3 ? {} : { "max-txn-ops": at === 0 ? "5" : "128", "max-learners": "1" };
    return { ...member, status: { ...(member.status as Status), settings } };
  });

  assert.deepEqual(
    diagnose(members).problems.map(({ problem }) => problem),
    ["--max-txn-ops differs between the members: 5 on m1; 128 on m2, m3."],
  );
});

test("the remedy for a flag that differs names the setting that replaces it", () => {
  const members = membersWith({}).map((member, at) => {
    const settings = { "quota-backend-bytes": `${at}` };
    return { ...member, status: { ...(member.status as Status), settings } };
  });
  assert.match(diagnose(members).problems[0]?.remedy ?? "", /remove the flag.* storage-quota/);
});

test("the history ID is shown", () => {
  const text = reportLines(diagnose(membersWith({ historyId: "a1" }))).join("\n");
  assert.match(text, /History ID: a1\n.*No problems/s);
});

test("a second instance of a member is reported, but not its instance before a restart", () => {
  const problemsAt = (earliestMs: number): string => {
    const [, ...others] = membersWith({}).map((member) => ({
      ...member,
      status: { ...(member.status as Status), peerInstances: [{ peer: "1", id: "b", earliestMs }] },
    }));
    const first = membersWith({ instance: { id: "a", latestMs: 1_000 } }).slice(0, 1);
    return diagnose([...first, ...others])
      .problems.map(({ problem }) => problem)
      .join();
  };

  assert.equal(problemsAt(900), "");
  assert.match(
    problemsAt(1_100),
    /^Two copies of m1 are running: .* connects to m2 with its ID\.$/,
  );
});

test("a member remembers a limited number of peer instances", () => {
  const instances = new PeerInstances();
  for (let i = 0; i <= instancesMax; i++) {
    instances.onHandshake("1", { [instanceHeader]: `${i}`.padStart(16, "0") });
  }
  assert.equal(instances.recent.length, instancesMax);
});

test("a voter under log repair is reported and does not count towards fault tolerance", () => {
  const errors = [
    "the log was damaged and is being repaired; the member cannot vote or serve requests",
  ];
  const { problems, failuresTolerated } = diagnose(membersWith({ errors }));
  assert.match(problems.flatMap(Object.values).join(" "), /m1 .*repaired.*Keep the other voters/);
  assert.equal(failuresTolerated, 0);
});

test("a recovery is unfinished until the cluster has three voters", () => {
  for (const { recoveryMethod, isOfInit, count, expected } of [
    {
      recoveryMethod: "restore",
      isOfInit: true,
      count: 1,
      expected: /only one voter.*quorlet join/,
    },
    { recoveryMethod: "restore", isOfInit: true, count: 2, expected: /only 2 voters/ },
    { recoveryMethod: "restore", isOfInit: true, count: 3, expected: /^$/ },
    { recoveryMethod: "restore", isOfInit: false, count: 1, expected: /^$/ },
    {
      recoveryMethod: "force-new-cluster",
      isOfInit: false,
      count: 1,
      expected: /only one voter.*member add/,
    },
    { recoveryMethod: undefined, isOfInit: true, count: 1, expected: /^$/ },
  ] as const) {
    const { problems } = diagnose(membersWith({ recoveryMethod }, count), undefined, { isOfInit });
    assert.match(problems.flatMap(Object.values).join(" "), expected);
  }
});

test("a drill needs no further voters", () => {
  const members = membersWith({ recoveryMethod: "restore", isDrill: true }, 1);
  assert.deepEqual(diagnose(members, undefined, { isOfInit: true }).problems, []);
});

test("fault tolerance accounts for relays, learners and members that only peers reach", () => {
  const links = { 3: { state: "relayed" } } as const;
  const fiveVoters = membersWith({}, 5);
  const withRelay = membersWith({ links });
  const withLearner = membersWith({}).map((member, at) => ({ ...member, isLearner: at === 0 }));
  const reachedByPeers = membersWith({}).with(0, {
    id: "1",
    name: "m1",
    isLearner: false,
    error: "timeout",
  });

  assert.equal(diagnose(fiveVoters).failuresTolerated, 2);
  assert.equal(diagnose(withRelay).failuresTolerated, 0);
  assert.equal(diagnose(withLearner).failuresTolerated, 0);
  assert.equal(diagnose(reachedByPeers).failuresTolerated, 1);
});

test("a member that could not be checked is no problem, and does not count towards fault tolerance", () => {
  const unchecked = { id: "a", name: "arbiter", isLearner: false, isUnchecked: true } as const;
  const status = {
    leader: "1",
    version: "3.5.0",
    commitIndex: 1,
    appliedIndex: 1,
    errors: [],
    links: {},
  };
  const voter = (id: string): MemberState => ({ id, name: `m${id}`, isLearner: false, status });

  const { problems, failuresTolerated } = diagnose([voter("1"), voter("2"), unchecked]);

  assert.deepEqual(problems, []);
  assert.equal(failuresTolerated, 0);
});

test("the report fits 80 columns and escapes control characters", () => {
  const members = membersWith({ quotaPercent: 100, syncMs: 1_234, peerCertificateDays: 3_650 }, 9);
  const named = members.map((member) => ({ ...member, name: `\x1b[2J${"n".repeat(40)}` }));

  for (const line of reportLines(diagnose(named)).join("\n").split("\n")) {
    assert.match(line, /^\P{Cc}{0,80}$/u);
  }
});

test("a few delayed syncs of a new member are not reported as a slow disk", () => {
  const members = membersWith({ syncMs: 183, syncTotalMs: 1_464, fastSyncs: 4 });
  assert.deepEqual(diagnose(members).problems, []);
});

const command = (...words: readonly string[]): string => `quorlet ${words.join(" ")}`;

test("two voters are no problem, but get the commands that add a third", () => {
  const two = membersWith({}, 2);
  const note = (isOfInit: boolean): string => voterNotes(two, command, { isOfInit }).join();

  assert.deepEqual(diagnose(two).problems, []);
  assert.match(note(true), /third voter, run "quorlet token create" .* "quorlet join TOKEN /);
  assert.match(note(false), /third voter, run "quorlet member add NAME --peer-urls=URL"/);
  for (const count of [1, 3]) assert.deepEqual(voterNotes(membersWith({}, count), command, {}), []);
});

test("the remedy for a lost host has the commands that replace it", () => {
  const members = membersWith({}).map(({ status, ...member }) =>
    member.id === "3" || !status
      ? { ...member, error: "connection refused" }
      : { ...member, status: { ...status, links: { 3: { state: "down" } } as const } },
  );
  const remedy = (isOfInit: boolean): string =>
    diagnose(members, command, { isOfInit, dataDir: "/my data" }).problems[0]?.remedy ?? "";

  assert.match(remedy(true), /"quorlet token create --data-dir '\/my data'"/);
  assert.match(remedy(true), /"quorlet join TOKEN --advertise HOST --replace m3 --data-dir DIR"/);
  assert.match(remedy(false), /"quorlet member remove 3".* "Replace a member"/);
});

test("each remedy has a command or names its runbook", () => {
  const states: readonly Partial<Status>[] = [
    ...(["disk stalled", "disk full", "store backlog full", "commit stalled"] as const).map(
      (writeObstacle) => ({ writeObstacle }),
    ),
    { syncMs: 500, appliedIndex: 1, quotaPercent: 99, clockOffsetMs: [0, 10], version: "2.0.0" },
    { errors: ["memberID:1 alarm:NOSPACE", "memberID:1 alarm:CORRUPT", "etcdserver: no leader"] },
    { clientCertificateDays: 1, clientExpiries: [["app", 0]] },
    { links: { 2: { state: "down" }, 3: { state: "direct", roundTripMs: 900 } } },
  ];

  for (const state of states) {
    const { problems } = diagnose(membersWith(state));
    assert.notEqual(problems.length, 0);
    for (const { remedy } of problems) assert.match(remedy, /"(quorlet|timedatectl) |See "/);
  }
});

test("each runbook is named by its heading and its path in the checkout and the package", () => {
  for (const name of Object.keys(runbooks) as (keyof typeof runbooks)[]) {
    const [, heading, path = ""] = /^See "(.+)" in (\S+)\.$/.exec(see(name)) ?? assert.fail(name);
    assert.match(readFileSync(path, "utf8"), new RegExp(`^#+ ${heading}$`, "m"));
  }
});

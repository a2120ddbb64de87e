// The decisions of a gateway that follows the members, with a virtual clock.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { vanishedTicksMax } from "../../../src/gateway/follow/clusterChoice.ts";
import { stalledTicks, startTicksMax } from "../../../src/gateway/follow/clusterView.ts";
import { patienceTicksMin } from "../../../src/gateway/follow/patience.ts";
import { FakeMembers, listed, silenceTicks } from "./fakeMembers.ts";

/** The time from a sign to the decision, with the interval of the checks. */
const decisionTicks = patienceTicksMin + 3;
const minuteTicks = 600;

const started = (given?: string): FakeMembers => new FakeMembers(given).run(20);
const countLines = ({ log }: FakeMembers, pattern: RegExp): number =>
  log.filter((line) => pattern.test(line)).length;

describe("the connections of a member are closed", () => {
  test("if it has no leader while others serve, and it is used again when it recovers", () => {
    const fake = started();

    fake.a.hasLeader = false;
    fake.run(decisionTicks);

    assert.deepEqual(fake.closed, ["a"]);
    assert.equal(fake.preferred, "bc");

    fake.run(minuteTicks);
    fake.a.hasLeader = true;
    fake.run(3);

    assert.equal(fake.preferred, "abc");
    assert.deepEqual(fake.log.slice(1), [
      "endpoint a:1 cannot serve, while another can: it has no leader; closing 1 connection",
      "endpoint a:1 serves again",
    ]);
  });

  test("if it still follows a leader that the others have replaced", () => {
    const fake = started();
    fake.set(fake.voters, { hasQuorum: false });
    fake.run(10);

    fake.set([fake.b, fake.c], { term: 2, hasQuorum: true });
    fake.run(decisionTicks);

    assert.deepEqual(fake.closed, ["a"]);
  });

  test("if it is frozen", () => {
    const fake = started();

    fake.a.isFrozen = true;
    fake.run(silenceTicks - 2);

    assert.equal(fake.preferred, "bc");
    assert.deepEqual(fake.closed, []);

    fake.run(decisionTicks + 2);

    assert.deepEqual(fake.closed, ["a"]);
  });

  test("if it has a leader, but its requests time out", () => {
    const fake = started();

    fake.a.hasQuorum = false;
    fake.run(stalledTicks + 10 + decisionTicks);

    assert.deepEqual(fake.closed, ["a"]);
  });

  test("again, if a client has reached it after the decision", () => {
    const fake = started();
    fake.a.hasLeader = false;
    fake.run(decisionTicks);

    fake.a.connections = 1;
    fake.run(decisionTicks + 10);

    assert.deepEqual(fake.closed, ["a", "a"]);
  });

  test("if it stays behind after the quorum has returned", () => {
    const fake = started();
    fake.set(fake.voters, { hasLeader: false });
    fake.run(minuteTicks);

    fake.set([fake.b, fake.c], { hasLeader: true, term: 2 });
    fake.run(120);

    assert.deepEqual(fake.closed, ["a"]);
  });
});

describe("no connection is closed", () => {
  test("by an election whose result one member learns later", () => {
    for (const offset of [0, 1]) {
      const fake = started().run(offset);

      fake.set(fake.voters, { hasLeader: false });
      fake.run(4);
      fake.set([fake.b, fake.c], { hasLeader: true, term: 2 });
      fake.run(patienceTicksMin);
      fake.set([fake.a], { hasLeader: true, term: 2 });
      fake.run(minuteTicks);

      assert.deepEqual(fake.closed, []);
      assert.equal(fake.log.length, 1);
    }
  });

  test("by a transfer of the leadership", () => {
    const fake = started();

    fake.set([fake.b, fake.c], { term: 2 });
    fake.run(patienceTicksMin);
    fake.a.term = 2;
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
  });

  test("by the loss of the quorum, although the leader notices it last", () => {
    const fake = started();

    fake.set(fake.voters, { hasQuorum: false });
    fake.run(10);
    fake.b.hasLeader = false;
    fake.c.isFrozen = true;
    fake.run(10);
    fake.a.hasLeader = false;
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
    assert.equal(fake.view.isReady, false);
    assert.equal(fake.usable, "abc");
    assert.equal(countLines(fake, /no member can serve/), 1);
  });

  test("when the members return one after the other from a loss of the quorum", () => {
    const fake = started();
    fake.set(fake.voters, { hasLeader: false });
    fake.run(100);

    fake.set([fake.b, fake.c], { hasLeader: true, term: 2 });
    fake.run(50);
    fake.set([fake.a], { hasLeader: true, term: 2 });
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
  });

  test("when they return one after the other from an outage of the gateway's network", () => {
    const fake = started();
    fake.set(fake.voters, { isFrozen: true });
    fake.run(100);

    fake.b.isFrozen = false;
    fake.run(50);
    fake.set(fake.voters, { isFrozen: false });
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
  });

  test("by a long stall in a cluster that has been slow", () => {
    const fake = started();
    fake.set(fake.voters, { delayTicks: 8 });
    fake.run(50);

    fake.set(fake.voters, { delayTicks: 0 });
    fake.a.isFrozen = true;
    fake.run(30);
    fake.a.isFrozen = false;
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
  });

  test("if the only member does not respond", () => {
    const fake = new FakeMembers("a");
    fake.list = [listed("a")];
    fake.run(20);

    fake.a.isFrozen = true;
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
    assert.equal(fake.usable, "a");
  });

  test("if clients still receive data from a member that the gateway does not hear", () => {
    const fake = started();

    fake.a.isFrozen = true;
    fake.run(minuteTicks, () => fake.a.forwardedBytes++);

    assert.deepEqual(fake.closed, []);
  });

  test("if a member rejects the gateway, or no longer accepts connections", () => {
    const fake = started();

    fake.a.rejectsGateway = true;
    fake.b.isRunning = false;
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
    assert.equal(fake.preferred, "c");
  });

  test("if a copy of the cluster has a higher term", () => {
    const fake = started();

    fake.c.term = 9;
    fake.run(minuteTicks);

    assert.deepEqual(fake.closed, []);
  });
});

describe("members", () => {
  test("are learned from one endpoint, which is kept when it fails", () => {
    const fake = started("a");

    assert.equal(fake.preferred, "abc");

    fake.a.isRunning = false;
    fake.run(minuteTicks);

    assert.equal(fake.preferred, "bc");
    assert.equal(fake.usable, "abc");
  });

  test("are learned from a member that is cut off", () => {
    const fake = new FakeMembers("a");
    fake.a.hasLeader = false;

    fake.run(20);

    assert.equal(fake.preferred, "bc");
  });

  test("are added when they are promoted, and left when they are removed", () => {
    const fake = started();
    const original = fake.list;

    fake.list = [...original, listed("d", { isLearner: true })];
    fake.run(20);
    assert.equal(fake.usable, "abc");

    fake.list = [...original, listed("d")];
    fake.run(20);
    assert.equal(fake.preferred, "abcd");

    fake.list = original;
    fake.run(20);
    assert.equal(fake.usable, "abc");
    assert.deepEqual(fake.closed, ["d"]);
  });

  test("are not used at a URL that leads to another member, cluster or history", () => {
    for (const difference of [{ memberId: "a" }, { clusterId: "c2" }, { historyId: "h2" }]) {
      const fake = new FakeMembers("a");
      fake.b.ids = { ...fake.b.ids, ...difference };
      fake.b.connections = 0;

      fake.run(minuteTicks);

      assert.equal(fake.usable, "ac");
      assert.equal(fake.b.checkCount, 0);
      assert.equal(countLines(fake, /b:1/), 1);
    }
  });

  test("are learned at a loopback URL only from a cluster on the gateway's host", () => {
    for (const isOnThisHost of [false, true]) {
      const members = new FakeMembers("a");
      members.isOnThisHost = isOnThisHost;
      members.list = [listed("a"), listed("b", { clientUrls: ["http://localhost:1"] })];

      members.run(10);

      assert.equal(members.usable, isOnThisHost ? "alocalhost" : "a");
    }
  });

  /** The gateway runs on host a, and is given a:1. Member b advertises a loopback URL. */
  function onOwnHost(urlOfA: string): FakeMembers {
    const members = new FakeMembers("a");
    members.isOnThisHost = true;
    members.list = [
      listed("a", { clientUrls: [urlOfA] }),
      listed("b", { clientUrls: ["http://localhost:2"] }),
    ];
    return members;
  }

  test("are still used at a loopback URL after the given member has been removed", () => {
    for (const url of ["http://a:1", "http://0.0.0.0:1"]) {
      const members = onOwnHost(url).run(10);

      members.list = members.list.slice(1);
      members.run(20).a.isRunning = false;

      assert.equal(members.run(50).preferred, "localhost", url);
    }
  });

  test("are not learned at a loopback URL through a forwarded port", () => {
    for (const url of ["http://a:2", "http://0.0.0.0:2"]) {
      assert.equal(onOwnHost(url).run(10).usable, "a");
    }
  });

  test("are learned through another local address only if they have the same history", () => {
    const members = onOwnHost("http://0.0.0.0:1").run(10);
    assert.equal(members.usable, "alocalhost");
    assert.deepEqual(members.needingHistory, ["localhost"]);

    const besideAnother = onOwnHost("http://0.0.0.0:1");
    besideAnother.b.ids = { ...besideAnother.b.ids, historyId: "h2" };
    assert.equal(besideAnother.run(10).usable, "a");

    const etcd = onOwnHost("http://0.0.0.0:1");
    for (const member of etcd.voters) member.ids = { ...member.ids, historyId: undefined };
    assert.equal(etcd.run(10).usable, "a");
  });

  test("that cannot be observed are preferred to one that has no leader", () => {
    const members = new FakeMembers();
    members.set([members.a, members.b], { rejectsGateway: true });
    members.c.hasLeader = false;

    members.run(10);

    assert.equal(members.preferred, "ab");
  });

  test("are not dialled at a shared URL, or with another scheme", () => {
    const fake = new FakeMembers("a");
    fake.list = [
      listed("a", { clientUrls: ["http://balancer:1"] }),
      listed("b", {
        clientUrls: ["http://balancer:1", "https://secure:1", "invalid", "http://b:1"],
      }),
      listed("c", { clientUrls: [] }),
    ];

    fake.run(20);

    assert.equal(fake.usable, "ab");
  });

  test("that cannot be observed get connections as without --follow", () => {
    const fake = new FakeMembers("ab");
    fake.set(fake.voters, { rejectsGateway: true });

    fake.run(minuteTicks);

    assert.equal(fake.preferred, "ab");
    assert.equal(fake.view.isReady, true);
    assert.equal(countLines(fake, /cannot observe endpoint/), 2);
  });

  test("that reject the gateway's user keep it ready while it tries again", () => {
    const fake = started("a");
    fake.set(fake.voters, { rejectsGateway: true });
    fake.run(5);

    fake.set(fake.voters, { rejectsGateway: false, delayTicks: 5 });
    fake.run(2);

    assert.equal(fake.view.isReady, true);
  });

  test("that hang delay the start only for a limited time", () => {
    const fake = new FakeMembers();
    fake.a.isFrozen = true;

    assert.equal(fake.run(startTicksMax - 1).view.hasStarted, false);
    assert.equal(fake.run(1).view.hasStarted, true);
    assert.equal(fake.preferred, "bc");
  });
});

describe("the intended cluster", () => {
  test("is unknown while two endpoints disagree", () => {
    const fake = new FakeMembers("ad");
    fake.d.ids = { clusterId: "c2", memberId: "d" };

    fake.run(20);
    fake.a.hasLeader = false;
    fake.run(minuteTicks);

    assert.equal(fake.preferred, "ad");
    assert.deepEqual(fake.closed, []);
    assert.equal(countLines(fake, /cannot tell which cluster is meant/), 1);

    fake.a.hasLeader = true;
    fake.d.ids = fake.b.ids;
    fake.run(20);

    assert.equal(fake.preferred, "acd");
  });

  test("is that of most given endpoints", () => {
    const fake = new FakeMembers("dab");
    fake.d.ids = { clusterId: "c2", memberId: "d" };

    fake.run(20);

    assert.equal(fake.usable, "abc");
  });

  test("stays the same if an empty cluster takes the only given endpoint", () => {
    const fake = started("a");

    fake.a.ids = { ...fake.a.ids, historyId: "h2" };
    fake.run(20);
    assert.equal(fake.usable, "bc");

    fake.set([fake.b, fake.c], { isRunning: false });
    fake.run(minuteTicks);
    assert.equal(fake.usable, "");

    fake.b.isRunning = true;
    fake.run(20);
    assert.equal(fake.usable, "b");
  });

  test("is replaced by its restored successor", () => {
    const fake = started("a");
    fake.set(fake.voters, { isRunning: false, connections: 0 });
    fake.run(20);

    for (const member of fake.voters) member.ids = { ...member.ids, clusterId: "c2" };
    fake.set(fake.voters, { isRunning: true });
    fake.run(20);

    assert.equal(fake.usable, "a");
    assert.equal(countLines(fake, /cannot tell which cluster is meant/), 1);

    fake.run(vanishedTicksMax);

    assert.equal(fake.preferred, "abc");
    assert.equal(countLines(fake, /following the members of cluster c2/), 1);
  });
});

test("with every disk full, the gateway is ready only while reads succeed", () => {
  const fake = started();

  fake.set(fake.voters, { isDiskFull: true });
  fake.run(minuteTicks);
  assert.equal(fake.view.isReady, true);
  assert.deepEqual(fake.closed, []);

  fake.set(fake.voters, { hasQuorum: false });
  fake.run(20);
  assert.equal(fake.view.isReady, false);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { ReadDriver, type ReadSteps, type ReadWait } from "../../../src/api/reads/readDriver.ts";
import { errCanceled, errCompacted, errStopped, errTimeout } from "../../../src/base/errors.ts";
import { FakeCall, FakeMember } from "../fakeMember.ts";

type Read = ReadDriver<FakeCall>;

function started(body: (read: Read) => ReadSteps) {
  const member = new FakeMember();
  const call = new FakeCall();
  const read = new ReadDriver(member, call);
  const counts = { releases: 0 };

  function* steps(): ReadSteps {
    try {
      yield* body(read);
    } finally {
      counts.releases++;
    }
  }

  read.start(steps());
  return { member, call, read, counts };
}

function cancel(read: Read): void {
  read.call.cancelled = true;
  if (read.waitsForClient) read.onCapacity();
  else read.onReady();
}

const waits: readonly ReadWait[] = ["step", "queue", "quorum", "client"];
const endings = [
  ["is rejected", (read: Read) => read.onRejected(errStopped), [errStopped]],
  ["expires", (read: Read) => read.onExpired(), [errTimeout]],
  ["is cancelled", cancel, [errCanceled]],
  ["is ended", (read: Read) => read.end(), []],
] as const;

for (const [name, end, errors] of endings) {
  test(`a read that ${name} during any wait releases its hold, and takes no further step`, () => {
    for (const wait of waits) {
      const { call, read, counts } = started(function* () {
        yield wait;
        assert.fail("the read has continued");
      });

      end(read);
      assert.equal(counts.releases, 1);

      read.onReady();
      read.onCapacity();
      read.onRejected(errCompacted);
      assert.deepEqual(
        { responses: call.responses, hasMore: read.hasMore, waitsForClient: read.waitsForClient },
        { responses: errors, hasMore: false, waitsForClient: false },
      );
    }
  });
}

test("a read that is ended within its own step releases its hold, and is not queued", () => {
  const { member, counts } = started(function* (read) {
    read.end();
    yield "queue";
  });

  assert.equal(counts.releases, 1);
  assert.equal(member.longReads.length, 0);
});

test("an error for the client fails the call, and any other error is thrown", () => {
  const failing = (error: Error) =>
    started(function* () {
      yield "step";
      throw error;
    });

  const { read, call } = failing(errCompacted);
  read.onReady();
  assert.deepEqual(call.responses, [errCompacted]);

  assert.throws(() => failing(new RangeError()).read.onReady(), RangeError);
});

test("a read is queued once for each wait, except when it keeps its place", () => {
  const { member, read } = started(function* () {
    yield* ["quorum", "step", "queue", "client", "step"] as const;
  });
  const queued = () => ({
    reads: member.reads.length,
    longReads: member.longReads.length,
    hasMore: read.hasMore,
  });
  assert.deepEqual(queued(), { reads: 1, longReads: 0, hasMore: false });

  read.onReady();
  read.onCapacity();
  assert.deepEqual(queued(), { reads: 1, longReads: 0, hasMore: true });

  read.onReady();
  assert.deepEqual(queued(), { reads: 1, longReads: 1, hasMore: false });

  read.onReady();
  assert.deepEqual(queued(), { reads: 1, longReads: 1, hasMore: false });

  read.onCapacity();
  assert.deepEqual(queued(), { reads: 1, longReads: 2, hasMore: false });
});

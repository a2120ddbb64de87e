// One transfer without members: sender and receiver over a link that the test turns.
import assert from "node:assert/strict";
import test from "node:test";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import { copyBytes } from "../../../src/base/bytes.ts";
import { crc32c } from "../../../src/base/crc.ts";
import { decodeMessage, encodeMessage } from "../../../src/member/peer/messageFrame.ts";
import type { PeerMessage } from "../../../src/member/peer/messages.ts";
import {
  indexedRowsMax,
  leaderSilentTicksMax,
  SnapshotReceiver,
} from "../../../src/member/snapshots/snapshotReceiver.ts";
import {
  framesPerTurnMax,
  resendTicksMin,
  rowsPerTurnMax,
  SnapshotSender,
  silentTicksMax,
  stalledTicksMax,
  windowFramesMax,
} from "../../../src/member/snapshots/snapshotSender.ts";
import { ArrivingState } from "../../../src/state/apply/arrivingState.ts";
import { type PinnedRows, Table, type TableRow } from "../../../src/storage/engine.ts";
import { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import type { StoreBackend } from "../../../src/storage/storeBackend.ts";

const membership = { voters: [MemberId(1n), MemberId(2n)], outgoing: [], learners: [] };
const meta = { index: LogIndex(9), term: Term(2), membership };

interface World {
  /** Has `settle` run another turn. */
  readonly wake: () => void;
  readonly sender: SnapshotSender;
  receiver: SnapshotReceiver | undefined;
  /** Frames that left and were not delivered. */
  readonly toPeer: Uint8Array[];
  readonly toLeader: Uint8Array[];
  readonly backend: StoreBackend;
  isBulkFull: boolean;
  /** Of a link that loses nothing; undefined: one that may. */
  connection: number | undefined;
  change: (frame: Uint8Array) => Uint8Array;
  runDeferred(): void;
  deliver(): void;
  /** Until all members are idle. */
  settle(): void;
}

function decoded(bytes: Uint8Array): PeerMessage {
  const frame = decodeMessage(bytes);
  assert.ok(frame.kind !== "bad" && frame.kind !== "unknown");
  return frame;
}

interface Parts {
  readonly backend?: (deferred: (() => void)[]) => StoreBackend;
  /** The leader's disk. */
  readonly slow?: (rows: PinnedRows) => PinnedRows;
}

function worldWith(
  rows: readonly TableRow[],
  { backend, slow = (pinned) => pinned }: Parts = {},
): World {
  const deferred: (() => void)[] = [];
  const defer = (run: () => void): void => void deferred.push(run);
  const source = new MemoryEngine({ defer });
  source.submit({ puts: rows, deletes: [] }, () => {});
  for (const run of deferred.splice(0)) run();

  let connection: number | undefined;
  const toPeer: Uint8Array[] = [];
  const toLeader: Uint8Array[] = [];
  const sender = new SnapshotSender({
    peer: MemberId(2n),
    transfer: 5,
    snapshot: { meta, rows: slow(source.pin()) },
    leaderTerm: Term(2),
    startMs: 0,
    sendBulk: (frame) => {
      if (!world.isBulkFull) toPeer.push(copyBytes(frame));
      return !world.isBulkFull;
    },
    connection: () => connection,
  });

  const world: World = {
    sender,
    receiver: undefined,
    toPeer,
    toLeader,
    backend: backend?.(deferred) ?? new MemoryBackend({ defer }),
    isBulkFull: false,
    get connection() {
      return connection;
    },
    set connection(number) {
      connection = number;
    },
    change: (frame) => frame,
    wake: () => void deferred.push(() => {}),
    runDeferred: () => {
      for (const run of deferred.splice(0)) run();
    },
    deliver: () => {
      for (const bytes of toPeer.splice(0)) receive(world, decoded(world.change(bytes)));
      for (const bytes of toLeader.splice(0)) {
        const frame = decoded(bytes);
        if (frame.kind === "snapshotAck") sender.onAck(frame);
        if (frame.kind === "snapshotRejection") sender.onReject(frame);
      }
    },
    settle: () => {
      for (let isBusy = true; isBusy;) {
        isBusy = sender.turn() && !world.isBulkFull;
        world.receiver?.turn();
        isBusy ||= toPeer.length + toLeader.length + deferred.length > 0;
        world.deliver();
        world.runDeferred();
      }
    },
  };
  return world;
}

function receive(world: World, frame: PeerMessage): void {
  const { receiver } = world;
  if (frame.kind === "snapshotOffer" && receiver === undefined) {
    world.receiver = receiverOf(world, frame);
  } else if (frame.kind === "snapshotOffer") {
    receiver?.onRepeat();
  } else if (frame.kind === "snapshotChunk") {
    receiver?.onChunk(frame);
  } else if (frame.kind === "snapshotEnd") {
    receiver?.onEnd(frame);
  }
}

function receiverOf(
  { backend, toLeader, wake }: World,
  offer: PeerMessage<"snapshotOffer">,
): SnapshotReceiver {
  return new SnapshotReceiver({
    onStoreError: () => {},
    from: MemberId(1n),
    offer,
    state: new ArrivingState(),
    incoming: backend.begin(),
    send: (message) => void toLeader.push(encodeMessage(message)),
    wake,
    clock: { nowMs: () => 0 },
  });
}

const stepOf = ({ receiver }: World): string | undefined => receiver?.step;

const rowsOf = (count: number, valueBytes: number): readonly TableRow[] =>
  Array.from({ length: count }, (_, i) => ({
    table: Table.key,
    key: Buffer.from(`k${String(i).padStart(6, "0")}`),
    value: Buffer.alloc(valueBytes, i),
  }));

test("a transfer delivers all rows, and the new store replaces the old one", () => {
  const world = worldWith(rowsOf(3_000, 2_000));
  assert.equal(world.sender.isReading, true);

  world.settle();
  // Nothing of the store is needed any more, though the peer is not done.
  assert.deepEqual(
    { isReading: world.sender.isReading, end: world.sender.end },
    { isReading: false, end: undefined },
  );
  assert.equal(world.receiver?.step, "finished");

  world.receiver.take();
  let error: Error | undefined | "none" = "none";
  world.receiver.commit((each) => {
    error = each;
  });
  world.settle();
  assert.equal(error, undefined);

  world.receiver.close();
  world.settle();
  assert.deepEqual(world.sender.end, { kind: "done" });

  let count = 0;
  world.backend.engine.scan({ table: Table.key, from: Buffer.of(0) }, () => ++count > 0);
  assert.equal(count, 3_000);
});

test("the receiver indexes a bounded number of rows per turn, and all rows before it finishes", () => {
  const world = worldWith(rowsOf(3_000, 1));

  let indexed = 0;
  for (let turn = 0; turn < 100 && stepOf(world) !== "finishing"; turn++) {
    world.runDeferred();
    world.sender.turn();
    world.deliver();
    world.receiver?.turn();
    const rows = world.receiver?.state.parts.builder.rows ?? 0;
    assert.ok(rows - indexed <= indexedRowsMax);
    indexed = rows;
  }

  assert.equal(stepOf(world), "finishing");
  assert.equal(indexed, 3_000);
});

test("the sender limits frames and rows per turn, and unacknowledged frames to a window", () => {
  const world = worldWith(rowsOf(60, 200_000));
  world.sender.turn();
  assert.equal(world.toPeer.length, 1, "first the offer alone");

  world.deliver();
  world.receiver?.turn();
  world.deliver();

  let sent = 0;
  for (let turn = 0; turn < 100; turn++) {
    const before: number = world.toPeer.length;
    world.sender.turn();
    assert.ok(world.toPeer.length - before <= framesPerTurnMax);
    sent = world.toPeer.length;
  }
  assert.equal(sent, windowFramesMax);

  const small = worldWith(rowsOf(5 * rowsPerTurnMax, 1));
  small.sender.turn();
  small.deliver();
  small.receiver?.turn();
  small.deliver();
  assert.equal(small.sender.turn(), true, "more rows are to be read");
  assert.equal(small.toPeer.length, 0, "a chunk is not full yet");
});

test("a sender whose disk is slow reads a few rows in a turn, and loses none", () => {
  const rowMs = 3;
  const budgetMs = 10;
  let nowMs = 0;
  const slow = (rows: PinnedRows): PinnedRows => ({
    isOpen: true,
    get: (table, key) => rows.get(table, key),
    rewind: () => rows.rewind(),
    close: () => rows.close(),
    next: (visit) =>
      rows.next((row) => {
        nowMs += rowMs;
        return visit(row);
      }),
  });
  const world = worldWith(rowsOf(3_000, 1), { slow });

  let turns = 0;
  const { turn } = world.sender;
  world.sender.turn = () => {
    turns++;
    const untilMs = nowMs + budgetMs;
    const more = turn.call(world.sender, () => nowMs < untilMs);
    assert.ok(nowMs <= untilMs + rowMs, `a turn took ${nowMs - untilMs + budgetMs} ms`);
    return more;
  };

  world.settle();

  assert.equal(stepOf(world), "finished");
  assert.ok(turns > 700, `${turns} turns`);
});

test("the sender retries when the bulk connection is full, and loses nothing", () => {
  const world = worldWith(rowsOf(100, 20_000));
  world.isBulkFull = true;
  world.settle();
  assert.equal(world.receiver?.step, undefined);

  world.isBulkFull = false;
  world.settle();
  assert.equal(stepOf(world), "finished");
});

test("after a loss, the sender resends only from the receiver's position", () => {
  const world = worldWith(rowsOf(60, 200_000));
  let count = 0;
  const dropped = 4;
  const { deliver } = world;
  world.deliver = () => {
    const before = count;
    count += world.toPeer.length;
    if (before < dropped && count >= dropped) world.toPeer.splice(dropped - 1 - before, 1);
    deliver();
  };

  world.settle();
  assert.equal(stepOf(world), "building");

  const sentBytes = world.sender.sentBytes;
  for (let i = 0; i < 10; i++) world.sender.tick();
  world.settle();
  assert.equal(stepOf(world), "finished");
  assert.ok(world.sender.sentBytes > sentBytes);
});

test("no chunk is sent twice over a slow link", () => {
  const world = worldWith(rowsOf(60, 200_000));
  world.connection = 1;
  const ticksPerChunk = 40;
  const underWay: Uint8Array[] = [];
  let sentCount = 0;

  for (let tick = 1; stepOf(world) !== "finished"; tick++) {
    assert.ok(tick < 100 * ticksPerChunk, "it comes to an end");
    while (world.sender.turn() && underWay.length < windowFramesMax) {
      underWay.push(...world.toPeer.splice(0));
    }
    underWay.push(...world.toPeer.splice(0));
    const [frame] = tick % ticksPerChunk === 0 ? underWay.splice(0, 1) : [];
    if (frame !== undefined) {
      world.toPeer.push(frame);
      sentCount++;
    }

    world.receiver?.turn();
    world.deliver();
    world.runDeferred();
    world.sender.tick();
    world.receiver?.tick();
  }

  const { length } = underWay;
  assert.equal(length, 0, `${length} frames more than the ${sentCount} that were needed`);
});

test("unacknowledged chunks are resent after a reconnection", () => {
  const world = worldWith(rowsOf(60, 200_000));
  world.connection = 1;
  world.sender.turn();
  world.deliver();
  world.receiver?.turn();
  world.deliver();

  while (world.sender.turn());
  const lost = world.toPeer.splice(0);
  assert.equal(lost.length, windowFramesMax);

  for (let i = 0; i < resendTicksMin; i++) world.sender.tick();
  world.sender.turn();
  assert.equal(world.toPeer.length, 0, "it may still arrive");

  world.connection = 2;
  world.settle();
  assert.equal(stepOf(world), "finished");
});

test("a transfer continues after a silence during which all its frames were acknowledged", () => {
  const world = worldWith(rowsOf(3, 10));
  world.connection = 1;
  world.sender.turn();
  world.deliver();
  world.receiver?.turn();
  world.deliver();
  assert.equal(world.sender.framesInFlight, 0);

  for (let i = 0; i < silentTicksMax; i++) world.sender.tick();
  world.settle();
  assert.equal(stepOf(world), "finished");
});

test("a transfer fails if the receiver stops responding or makes no progress", () => {
  const silent = worldWith(rowsOf(1, 1));
  silent.sender.turn();
  for (let i = 0; i <= silentTicksMax; i++) silent.sender.tick();
  assert.deepEqual(silent.sender.end, { kind: "failed", reason: "the peer stopped responding" });

  const stuck = worldWith(rowsOf(1, 1));
  for (let i = 0; i <= stalledTicksMax; i++) {
    stuck.sender.onAck({ kind: "snapshotAck", transfer: 5, next: 0, nextExpected: 0, done: false });
    stuck.sender.tick();
  }
  assert.deepEqual(stuck.sender.end, { kind: "failed", reason: "the peer makes no progress" });
});

test("the sender ignores an acknowledgement of frames that it never sent", () => {
  const world = worldWith(rowsOf(1, 1));
  world.sender.turn();
  world.sender.onAck({ kind: "snapshotAck", transfer: 5, next: 3, nextExpected: 3, done: false });
  world.sender.turn();
  assert.equal(world.toPeer.length, 1, "still nothing but the offer");
});

test("the receiver aborts if the leader stops sending, unless the snapshot is complete", () => {
  const world = worldWith(rowsOf(60, 200_000));
  world.sender.turn();
  world.deliver();
  for (let i = 0; i <= leaderSilentTicksMax; i++) world.receiver?.tick();
  assert.equal(world.receiver?.step, "over");
  world.backend.begin().abandon();

  const whole = worldWith(rowsOf(1, 1));
  whole.settle();
  for (let i = 0; i <= leaderSilentTicksMax; i++) whole.receiver?.tick();
  assert.equal(whole.receiver?.step, "finished");
});

/** Changes one byte of each chunk's rows, and corrects the checksum. */
const withByte = (at: number, byte: number) => (bytes: Uint8Array) => {
  const chunk = decoded(bytes);
  if (chunk.kind !== "snapshotChunk") return bytes;
  const payload = chunk.payload.with(at, byte);
  return encodeMessage({ ...chunk, payload, checksum: crc32c(payload) });
};

const damages = [
  { name: "a chunk with other rows in it", change: withByte(-1, 99) },
  {
    name: "an end that counts one row more",
    change: (bytes: Uint8Array) => {
      const frame = decoded(bytes);
      return frame.kind === "snapshotEnd"
        ? encodeMessage({ ...frame, rows: frame.rows + 1 })
        : bytes;
    },
  },
  { name: "a chunk with malformed rows", change: withByte(0, 77) },
];

for (const { name, change } of damages) {
  test(`the receiver detects damage despite valid checksums: ${name}`, () => {
    const world = worldWith(rowsOf(3, 100));
    world.change = change;
    world.settle();
    assert.equal(world.receiver?.step, "over");
    assert.equal(world.sender.end?.kind, "failed");
    world.backend.begin().abandon();
  });
}

for (const failing of ["add", "finish"] as const) {
  test(`a disk that fails ${failing} aborts the transfer, but the member keeps running`, () => {
    const failingBackend = (deferred: (() => void)[]): StoreBackend => {
      const backend = new MemoryBackend({ defer: (run) => void deferred.push(run) });
      return {
        get engine() {
          return backend.engine;
        },
        close: () => backend.close(),
        begin: () => {
          const incoming = backend.begin();
          const fail = (done: (error: Error | undefined) => void): void =>
            void deferred.push(() => done(new Error("EIO")));
          return {
            add: (rows, done) => (failing === "add" ? fail(done) : incoming.add(rows, done)),
            finish: (at, done) => (failing === "finish" ? fail(done) : incoming.finish(at, done)),
            change: (batch, done) => incoming.change(batch, done),
            commit: (done) => incoming.commit(done),
            replace: (done) => incoming.replace(done),
            abandon: () => incoming.abandon(),
          };
        },
      };
    };

    const world = worldWith(rowsOf(3, 100), { backend: failingBackend });
    world.settle();

    assert.equal(world.receiver?.step, "over");
    assert.equal(world.receiver.reason, "EIO");
    assert.equal(world.sender.end?.kind, "failed");
    world.backend.begin().abandon();
  });
}

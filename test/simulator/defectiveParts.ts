// Deliberately defective components, to test that the checkers detect them.
import { LogIndex, type MemberId, noMember } from "../../src/base/brand.ts";
import { decodeFrame, FrameWriter } from "../../src/member/peer/frame.ts";
import type { PeerLink } from "../../src/member/peer/link.ts";
import type { Message } from "../../src/raft/message.ts";
import { type Doubles, override } from "../../src/simulator/doubles.ts";
import type { Engine } from "../../src/storage/engine.ts";
import type { RaftLog } from "../../src/storage/wal/log.ts";

/** Says "durable" long before it is true. */
export const earlyAckLog: Doubles = {
  log: (log, later) =>
    logWith(log, (write, mustSync, done) => {
      const isDurable = log.save(write, mustSync, () => {});
      if (!isDurable) later(1, () => done());
      return isDurable;
    }),
};

/** Forgets for whom it voted. */
export const voteLosingLog: Doubles = {
  log: (log) =>
    logWith(log, (write, mustSync, done) => {
      const { hardState } = write;
      const kept = hardState && { ...hardState, vote: noMember };
      return log.save({ ...write, hardState: kept }, mustSync, done);
    }),
};

/** Sends a commit index that covers uncommitted entries. */
export const commitForgingLink: Doubles = {
  link: (link, from) =>
    linkWith(link, from, (message) =>
      message.kind === "append" && message.entries.length > 0
        ? { ...message, commit: LogIndex(message.prevIndex + message.entries.length) }
        : message,
    ),
};

/** Grants every vote. */
export const voteGrantingLink: Doubles = {
  link: (link, from) =>
    linkWith(link, from, (message) =>
      message.kind === "voteReply" ? { ...message, granted: true } : message,
    ),
};

/** Loses every 50th put of a batch. */
export function rowLosingEngine(): Doubles {
  let puts = 0;
  return {
    engine: (engine) =>
      engineWith(engine, (batch, done) => {
        const kept = batch.puts.filter(() => ++puts % 50 !== 0);
        engine.submit({ ...batch, puts: kept }, done);
      }),
  };
}

/** Does not keep which batches were applied, so that a repeat is applied again after a restart. */
export const originLosingEngine: Doubles = {
  engine: (engine) =>
    engineWith(engine, (batch, done) => {
      // The history ID stays: its loss would be detected first.
      const puts = batch.puts.filter(
        ({ key, value }) => !Buffer.from(key).includes("origin") || value[0] === 0xff,
      );
      engine.submit({ ...batch, puts }, done);
    }),
};

/**
 * Proposes some commands twice, as a batch would be that is proposed again under a new sequence.
 */
export function duplicatingMember(): Doubles {
  let calls = 0;
  const ignored = { onOutcome: () => {}, onRejected: () => {} };
  return {
    service: (member) =>
      override(member, {
        propose: (kind, body, completion) => {
          member.propose(kind, body, completion);
          calls++;
          if (calls % 10 === 0) member.propose(kind, body, ignored);
        },
      }),
  };
}

/** Reads without a quorum round. */
export const localReader: Doubles = {
  service: (member) =>
    override(member, {
      readIndex: (completion) => {
        completion.onReady();
        if (completion.hasMore === true) member.continueRead(completion);
      },
    }),
};

const logWith = (log: RaftLog, save: RaftLog["save"]): RaftLog => override(log, { save });

const engineWith = (engine: Engine, submit: Engine["submit"]): Engine =>
  override(engine, { submit });

function linkWith(link: PeerLink, from: MemberId, change: (message: Message) => Message): PeerLink {
  return {
    send: (to, bytes) => {
      const frame = decodeFrame({ from, to, bytes });
      if (frame.kind === "bad") return link.send(to, bytes);
      const writer = new FrameWriter();
      for (const message of frame.messages) writer.add(change(message));
      return link.send(to, writer.finish());
    },
    sendBulk: (to, bytes) => link.sendBulk(to, bytes),
    onFrame: undefined,
    connected: (peer) => link.connected(peer),
    close: () => link.close(),
  };
}

// etcd's Election service. The first caller in the queue is the leader, and the value of its key is
// what it proclaims.
import { noLease } from "../../base/brand.ts";
import {
  errElectionExpired,
  errElectionNoLeader,
  errElectionNotLeader,
  errLearnerRejects,
  errNoLeaderKey,
} from "../../base/errors.ts";
import {
  decodeCampaignRequest,
  decodeLeaderRequest,
  decodeProclaimRequest,
  decodeResignRequest,
  encodeCampaignResponse,
  encodeLeaderResponse,
  type LeaderKey,
} from "../../protocol/proto/electionCodec.ts";
import { encodeCompactionResponse as encodeHeaderOnly } from "../../protocol/proto/encodeResponses.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { noopStreamHandler, type StreamMethod, type UnaryCall } from "../call.ts";
import { fromCopy, respondOrFail, unaryMethod } from "../handlers.ts";
import type { Headers } from "../header.ts";
import { Service } from "../service.ts";
import { ObserveCall, readLeaderRow } from "./observe.ts";
import { type KeyGeneration, toClientError } from "./queueCommands.ts";
import type { WaitQueue } from "./waitQueue.ts";

export class ElectionService extends Service {
  readonly #queue: WaitQueue;

  constructor(queue: WaitQueue, headers: Headers, writer: Writer) {
    super(queue.member, headers, writer);
    this.#queue = queue;
  }

  /** Responds when the caller is the leader. Name and value are needed while the call waits. */
  readonly campaign = unaryMethod(fromCopy(decodeCampaignRequest), (call, request) => {
    const { name } = request;
    this.#queue.enter(
      call,
      { ...request, errExpired: errElectionExpired },
      {
        // As in etcd, the header has the revision at which the caller entered the queue.
        onFirst: ({ key, createRevision: revision, lease, enteredRevision }) => {
          const header = this.headers.at(enteredRevision);
          const leader = { name, key, revision, lease };
          call.respond(encodeCampaignResponse(this.writer, header, leader));
        },
        onRejected: (error) => call.fail(error),
      },
    );
  });

  /** The request is copied, since a lease may have to be granted first. */
  readonly proclaim = unaryMethod(fromCopy(decodeProclaimRequest), (call, { leader, value }) => {
    if (leader === undefined) return call.fail(errNoLeaderKey);
    if (leader.lease !== noLease) return this.#proclaim(call, leader, value);

    // As in etcd, a proclamation without a lease gets one that is never renewed.
    this.#queue.commands.grant({
      onDone: ({ id: lease }) => this.#proclaim(call, { ...leader, lease }, value),
      onRejected: (error) => call.fail(toClientError(error)),
    });
  });

  readonly leader = unaryMethod(fromCopy(decodeLeaderRequest), (call, request) => {
    this.member.readIndex({
      onReady: () => {
        const first = readLeaderRow(this.member.state, request.name);
        if (first === undefined) return call.fail(errElectionNoLeader);
        const header = this.headers.at(first.revision);
        respondOrFail(call, () => encodeLeaderResponse(this.writer, header, first.row));
      },
      onRejected: (error) => call.fail(toClientError(error)),
    });
  });

  /** Succeeds even if the caller is no longer the leader. */
  readonly resign = unaryMethod(decodeResignRequest, (call, request) => {
    if (request.leader === undefined) return call.fail(errNoLeaderKey);

    this.#queue.commands.dequeue(generationOf(request.leader), {
      call,
      onDone: ({ revision }) => this.#respondWithHeader(call, revision),
      onRejected: (error) => call.fail(toClientError(error)),
    });
  });

  readonly observe: StreamMethod = (call) => {
    if (!this.member.rejectsClients) {
      return new ObserveCall(this.member, call, (row, revision) =>
        encodeLeaderResponse(this.writer, this.headers.at(revision), row),
      );
    }

    call.fail(errLearnerRejects);
    return noopStreamHandler;
  };

  #proclaim(call: UnaryCall, leader: LeaderKey, value: Uint8Array): void {
    const { lease } = leader;
    this.#queue.commands.setValue(
      generationOf(leader),
      { value, lease },
      {
        call,
        onDone: ({ succeeded, revision }) => {
          if (succeeded) this.#respondWithHeader(call, revision);
          else call.fail(errElectionNotLeader);
        },
        onRejected: (error) => call.fail(toClientError(error)),
      },
    );
  }

  #respondWithHeader(call: UnaryCall, revision: number): void {
    call.respond(encodeHeaderOnly(this.writer, this.headers.at(revision)));
  }
}

const generationOf = ({ key, revision }: LeaderKey): KeyGeneration => ({
  key,
  createRevision: revision,
});

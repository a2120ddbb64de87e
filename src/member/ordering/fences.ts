// Fences: the commands with which a client ends the writes that it has given up on a session
// (src/docs/internals/write-order.md). They change no state.
//
// The session's member applies the fence to that session, and acknowledges it in a later batch. The
// member that was asked for the fence responds once the log shows that none of the earlier batches
// can be applied any more: by that acknowledgement, by a restart, or by a void.
import { type MemberId, noMember } from "../../base/brand.ts";
import { type EtcdError, errTimeout, errTooManyRequests } from "../../base/errors.ts";
import { type Fence, fenceCodec } from "../../protocol/ordering/fence.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { integer, message } from "../../protocol/proto/schema.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { Entry } from "../../raft/types.ts";
import { type BatchStamp, batchOrigin, CommandKind } from "../../state/apply/command.ts";
import { isNewer } from "../../state/apply/origins.ts";
import type { Admission } from "../admission.ts";
import type { MemberContext } from "../context.ts";
import { requestTicksMax } from "../events.ts";
import { clientOf, type Requester } from "../requester.ts";
import type { Completion, ProposalCompletion } from "../service.ts";
import { FenceLimit } from "./fenceLimit.ts";
import { isVoidable, voidAfter } from "./stamps.ts";
import type { Voids } from "./voids.ts";

/** The origin of the batch has applied all fences up to this index of the log. */
const acknowledgementCodec = message({ index: integer });

/** If an acknowledgement fails, its member is voided. */
const ignoreOutcome: ProposalCompletion = { onOutcome() {}, onRejected() {} };

/** A fence of this member's client that was applied, but is not complete yet. */
interface OpenFence {
  readonly completion: Completion<void>;
  readonly index: number;
  /** When the acknowledgements are expected, if commits take as long as that of the fence. */
  readonly dueTick: number;
  /** The members whose earlier batches may still be applied, and the stamps that void those. */
  readonly members: Map<MemberId, BatchStamp>;
}

export class Fences {
  readonly #context: MemberContext;
  readonly #admission: Admission;
  readonly #voids: Voids;
  readonly #limit: FenceLimit;
  readonly #writer = new Writer();
  #open: OpenFence[] = [];
  /** The voids of this tick: for each member, the stamp that they follow. */
  readonly #voidedAfter = new Map<MemberId, BatchStamp | undefined>();

  constructor(context: MemberContext, admission: Admission, voids: Voids) {
    this.#context = context;
    this.#admission = admission;
    this.#voids = voids;
    this.#limit = new FenceLimit(context.settings.timing.tickMs);
    context.state.onReplaced(() => context.ports.sessions?.onSnapshot());
  }

  /** See `MemberService.fence`. */
  request(fence: Fence, completion: Completion<void> & Requester): void {
    const { raft, turns } = this.#context;
    if (!this.#limit.admits(clientOf(completion).connection, turns.tickCount)) {
      completion.onRejected(errTooManyRequests);
      return;
    }

    // The wait for an election says nothing about the speed of commits.
    const { leader, term } = raft;
    const startTick = turns.tickCount;
    const measureCommit = (): number =>
      raft.leader === leader && raft.term === term ? turns.tickCount - startTick : 0;

    // The command has no call, so it does not wait behind the writes of other clients.
    this.#admission.propose(CommandKind.fence, fenceCodec.encode(this.#writer, fence), {
      onOutcome: () => this.#onFenceApplied(fence, completion, measureCommit()),
      onRejected: (error) => completion.onRejected(error),
    });
  }

  /** Called after a batch of any member was applied or skipped. */
  onEntry(entry: Entry): void {
    const { state, ports } = this.#context;
    if (state.fenceCommands.length > 0) this.#runCommands(entry);
    if (this.#open.length > 0) ports.requestTurn();
  }

  /** Responds to the complete fences, and voids the members that do not acknowledge the others. */
  turn(): void {
    if (this.#open.length === 0) return;

    const { settings, turns } = this.#context;
    for (const fence of this.#open.splice(0)) {
      const waitedTicks = turns.tickCount - fence.dueTick;
      this.#checkMembers(fence, waitedTicks >= settings.timing.electionTicks);

      if (fence.members.size === 0) fence.completion.onResult();
      else if (waitedTicks < requestTicksMax(settings.timing)) this.#open.push(fence);
      else fence.completion.onRejected(errTimeout);
    }
  }

  /** @returns whether a fence is open. */
  tick(): boolean {
    // A void may be lost, so it is repeated in the next tick.
    if (this.#voidedAfter.size > 0) this.#voidedAfter.clear();
    return this.#open.length > 0;
  }

  rejectAll(error: EtcdError): void {
    for (const { completion } of this.#open.splice(0)) completion.onRejected(error);
  }

  #onFenceApplied({ member }: Fence, completion: Completion<void>, commitTicks: number): void {
    const { state, turns } = this.#context;
    const { members: table, applied: index } = state.current;
    const ids = [...table.all().map(({ id }) => id), ...table.removedIds()];

    const members = new Map<MemberId, BatchStamp>();
    for (const id of ids.filter((each) => member === noMember || member === each)) {
      // Any other member either runs an earlier release, or has sent no write of a client yet.
      const last = state.current.lastBatchOf(id);
      if (isVoidable(last)) members.set(id, voidAfter(last));
    }

    // A member must apply the fence, and then commit its acknowledgement.
    this.#open.push({ completion, index, dueTick: turns.tickCount + 2 * commitTicks, members });
  }

  #runCommands({ index, data }: Entry): void {
    const { identity, state, ports } = this.#context;
    let needsAcknowledgement = false;

    for (const { kind, body } of state.fenceCommands.splice(0)) {
      if (kind === CommandKind.fenceAcknowledgement) {
        this.#onAcknowledged(batchOrigin(data).member, body);
        continue;
      }

      const fence = fenceCodec.decode(body);
      if (fence instanceof Malformed) continue;
      if (fence.member !== noMember && fence.member !== identity.id) continue;
      ports.sessions?.onFence(fence);
      needsAcknowledgement = true;
    }
    if (!needsAcknowledgement) return;

    const body = acknowledgementCodec.encode(this.#writer, { index });
    this.#admission.propose(CommandKind.fenceAcknowledgement, body, ignoreOutcome);
  }

  #onAcknowledged(member: MemberId, body: Uint8Array): void {
    const acknowledgement = acknowledgementCodec.decode(body);
    if (acknowledgement instanceof Malformed) return;

    for (const { index, members } of this.#open) {
      if (index <= acknowledgement.index) members.delete(member);
    }
  }

  /** A member that responds is not voided, because frequent voids would starve its other clients. */
  #checkMembers({ members }: OpenFence, isOverdue: boolean): void {
    for (const [id, voidStamp] of members) {
      const last = this.#context.state.current.lastBatchOf(id);
      if (last !== undefined && !isNewer(voidStamp, last)) {
        members.delete(id);
      } else if ((isOverdue || this.#isUnreachable(id)) && this.#voidedAfter.get(id) !== last) {
        this.#voidedAfter.set(id, last);
        this.#voids.propose(id);
      }
    }
  }

  #isUnreachable(id: MemberId): boolean {
    const { identity, ports } = this.#context;
    if (id === identity.id) return false;
    return !ports.link.connected(id) || ports.link.route?.(id).state === "down";
  }
}

// Clients that each send one request at a time to any member, and try the next member if it fails.

import type { MemberId } from "../../base/brand.ts";
import { type EtcdError, errNoLeader, errNoSpace } from "../../base/errors.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { CheckerSet } from "../checkers/checkerSet.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { ActionGenerator } from "./actionGenerator.ts";
import { Call, type CallParts } from "./call.ts";
import { bystanderId, GreedyClient } from "./greedyClient.ts";
import { type Action, describeAction, type Operation, type OperationState } from "./operation.ts";
import { Requests } from "./requests.ts";

/** The delay before a client tries another member. */
const retryUs = 20_000;

/** A client switches members once in this many requests, to spread the load. */
const switchMemberOneIn = 4;

/** Client ID of probe requests, which never time out. */
const prober = 0;

interface Client {
  readonly id: number;
  /** Position of the member that it talks to. */
  at: number;
}

export class Workload {
  readonly operations: Operation[] = [];
  readonly #world: World;
  readonly #checkers: CheckerSet;
  readonly #members: readonly SimMember[];
  readonly #actions: ActionGenerator;
  readonly #callParts: CallParts;
  /** Pending calls and their callbacks. */
  readonly #open = new Map<Call, (state: OperationState, error?: EtcdError) => void>();
  readonly #greedy: GreedyClient;
  #running = true;

  constructor(world: World, checkers: CheckerSet, members: readonly SimMember[]) {
    this.#world = world;
    this.#checkers = checkers;
    this.#members = members;

    this.#actions = new ActionGenerator(world.random, world.config, checkers.history);
    this.#greedy = new GreedyClient(world, members, (client, member, onEnd) => {
      const action = client === bystanderId ? this.#actions.smallPut() : this.#actions.put();
      this.#issue({ client, action, member, onEnd });
    });
    this.#callParts = {
      world,
      checkers,
      requests: new Requests(world.config.features.clearPrevKv > 0),
      writer: new Writer(),
      compacted: () => Math.max(this.#actions.compacted, this.#checkers.watches.compacted),
      onEnd: (call, state, error) => this.#onEnd(call, state, error),
    };
  }

  get openCount(): number {
    return this.#open.size;
  }

  get keys(): readonly string[] {
    return this.#actions.keys;
  }

  begin(): void {
    if (this.#world.config.features.smallWriteWindow === 2) this.#greedy.begin();
    for (let id = 1; id <= this.#world.config.load.clients; id++) {
      this.#think({ id, at: this.#world.random.integer(this.#members.length) });
    }
  }

  /** Stops sending requests. Pending ones continue. */
  end(): void {
    this.#running = false;
    this.#greedy.end();
  }

  /** The member's pending calls get no response. */
  onCrash(id: MemberId): void {
    for (const [call] of [...this.#open]) {
      if (call.at.id === id) this.#settle(call, "unknown");
    }
  }

  /** Sends one put or linearizable list to a member. */
  probe(
    member: SimMember,
    onEnd: (state: OperationState) => void,
    { isLarge = false, isRead = false } = {},
  ): void {
    const put = (): Action => (isLarge ? this.#actions.largePut() : this.#actions.smallPut());
    const action: Action = isRead ? { kind: "list", serializable: false } : put();
    this.send(member, action, onEnd);
  }

  /** Each of these puts rewrites the first key. */
  largePut(): Action {
    return this.#actions.largePut(this.keys[0]);
  }

  send(
    member: SimMember,
    action: Action,
    onEnd: (state: OperationState, error?: EtcdError) => void,
  ): void {
    this.#issue({
      client: prober,
      action,
      member,
      onEnd: (state, _, error) => onEnd(state, error),
    });
  }

  #think(client: Client): void {
    const { queue, random, config } = this.#world;
    if (random.oneIn(switchMemberOneIn)) client.at = random.integer(this.#members.length);
    queue.after(1 + random.integer(config.load.thinkUsMax), () =>
      this.#act(client, this.#actions.next(client.id)),
    );
  }

  #act(client: Client, action: Action): void {
    const member = this.#members[client.at % this.#members.length];
    if (!this.#running || member === undefined) return;

    const retry = (): void => {
      client.at = (client.at + 1) % this.#members.length;
      this.#world.queue.after(retryUs, () => this.#act(client, this.#actions.again(action)));
    };
    if (!member.isUp) {
      retry();
      return;
    }

    const onEnd = (state: OperationState, op: Operation, error?: EtcdError): void => {
      if (state === "unknown" || error === errNoLeader || error === errNoSpace) {
        retry();
      } else {
        this.#actions.learn(client.id, op);
        this.#think(client);
      }
    };
    this.#issue({ client: client.id, action, member, onEnd });

    const { random, config } = this.#world;
    if (action.kind === "clear" && random.oneIn(config.features.compactAfterClear)) {
      this.#writeAndCompact(member);
    }
  }

  /** Pipelines the requests, so that the compaction is applied while the deletion is running. */
  #writeAndCompact(member: SimMember): void {
    const compact = { kind: "compact", revision: this.#checkers.history.latest + 3 } as const;
    for (const action of [this.#actions.put(), this.#actions.put(), compact]) {
      this.#issue({ client: prober, action, member, onEnd: () => {} });
    }
  }

  #issue(parts: {
    client: number;
    action: Action;
    member: SimMember;
    onEnd: (state: OperationState, op: Operation, error?: EtcdError) => void;
  }): void {
    const { client, action, member, onEnd } = parts;
    const { queue, trace, random, config } = this.#world;
    const op: Operation = {
      id: this.operations.length + 1,
      client,
      action,
      callUs: queue.nowUs,
      floor: this.#checkers.history.latest,
      state: "open",
      returnUs: Number.POSITIVE_INFINITY,
      revision: 0,
      seen: undefined,
      swapped: false,
    };

    this.operations.push(op);
    this.#checkers.writes.onCall(op);
    if (action.kind === "compact") this.#checkers.watches.onCompact(action.revision);
    if (trace.on) {
      trace.line(`client ${client} sends m${member.id} #${op.id} ${describeAction(action)}`);
    }

    const call = new Call(op, member, this.#callParts, client <= prober);
    this.#open.set(call, (state, error) => onEnd(state, op, error));
    member.request((service) => call.begin(service));
    if (client > prober && random.oneIn(config.load.giveUp)) {
      queue.after(random.integer(1_000_000), () => this.#settle(call, "unknown"));
    }
  }

  #onEnd(call: Call, state: OperationState, error: EtcdError | undefined): void {
    this.#settle(call, state, error);
    this.#world.sites.pass(call.at.id, "respond");
  }

  /** Only the first response, crash or timeout counts. */
  #settle(call: Call, state: OperationState, error?: EtcdError): void {
    const then = this.#open.get(call);
    if (then === undefined) return;
    this.#open.delete(call);

    const { queue, trace } = this.#world;
    const { op } = call;
    op.state = state;
    if (state === "done") op.returnUs = queue.nowUs;
    if (trace.on) {
      const revision = state === "done" ? ` at ${op.revision}` : "";
      const reason = error ? ` (${error.message})` : "";
      trace.line(`client ${op.client} receives #${op.id}: ${state}${revision}${reason}`);
    }

    then(state, error);
  }
}

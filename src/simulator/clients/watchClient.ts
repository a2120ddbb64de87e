// A client that watches: one stream at one member, some watchers on it. It reads now and then,
// leaves at random or when the member dies, and resumes its watchers at another member.
import type { MemberId } from "../../base/brand.ts";
import { errWatchInterrupted } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import type { WatchCalls } from "../../member/watches.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { WatchEventMessage, WatchId } from "../../protocol/proto/watch.ts";
import { decodeWatchResponse } from "../../protocol/proto/watchCodec.ts";
import type { EventMessage } from "../../state/watch/message.ts";
import type { WatchSink } from "../../state/watch/stream.ts";
import { check, Violation } from "../checkers/violation.ts";
import { type WatchChecker, type Watched, WatchView } from "../checkers/watches.ts";
import { WatchLag } from "../checkers/watchLag.ts";
import { WatchTurns } from "../checkers/watchTurns.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { keysFrom, keysTo } from "./operation.ts";

const name = "watches";
/** The longest delay before a client tries another member. */
const retryUs = 20_000;
/** With this many unread messages, the client signals backpressure. */
const inboxMax = 4;
const watchersMax = 3;
/** How far in the past or in the future a watcher may start. */
const pastRevisionsMax = 40;
const futureRevisionsMax = 15;
/** The longest time between two actions: leaving, replacing a watcher, or requesting progress. */
const actionUsMax = 2_000_000;

interface Created {
  readonly kind: "created";
  readonly id: WatchId;
  readonly view: WatchView;
  readonly isProxy: boolean;
}

type Received =
  | Created
  | { readonly kind: "events"; readonly id: WatchId; readonly message: EventMessage }
  | { readonly kind: "progress"; readonly id: WatchId | undefined; readonly revision: number }
  | { readonly kind: "compacted"; readonly id: WatchId; readonly floor: number }
  | { readonly kind: "stopped" };

/** One stream at one incarnation of a member. */
interface Connection {
  readonly member: SimMember;
  readonly stream: WatchCalls;
  readonly lag: WatchLag;
  /** The watchers whose confirmation the client has read. */
  readonly views: Map<WatchId, WatchView>;
  readonly inbox: Received[];
  /** The client has signalled backpressure to the hub. */
  stalled: boolean;
  /** The member has ended the stream, which the client may not have read yet. */
  isEnded?: true;
}

export interface WatchClientParts {
  readonly id: number;
  readonly checker: WatchChecker;
  readonly members: readonly SimMember[];
  readonly keys: readonly string[];
  readonly readUsMax: number;
  /** A range to watch instead of the keys of the workload. */
  readonly range?: Pick<Watched, "from" | "to">;
  /** Its watchers start at once, and have no filter. */
  readonly isMeasured?: boolean;
}

export class WatchClient {
  readonly #world: World;
  readonly #parts: WatchClientParts;
  readonly #views: WatchView[] = [];
  #connection: Connection | undefined;
  /** The member at which a stream is being opened. */
  #joining: MemberId | undefined;
  #readUsMax: number;
  #running = true;
  #watcherCount = 0;

  constructor(world: World, parts: WatchClientParts) {
    this.#world = world;
    this.#parts = parts;
    this.#readUsMax = parts.readUsMax;
  }

  /** Every watcher has received all of its events. */
  get isComplete(): boolean {
    return this.#connection !== undefined && this.#views.every((view) => view.isComplete);
  }

  hasReached(revision: number): boolean {
    return this.#connection !== undefined && this.#views.every((view) => view.hasReached(revision));
  }

  describe(): string {
    const behind = this.#views.filter((view) => !view.isComplete).map(({ next }) => next);
    return `watch client ${this.#parts.id} waits from ${behind.join(", ")}`;
  }

  begin(): void {
    this.#connectLater();
    this.#actLater();
  }

  /** From now on it reads at once and stays where it is. */
  settle(): void {
    this.#readUsMax = 1_000;
    this.stay();
  }

  /** From now on it keeps its member and its watchers. */
  stay(): void {
    this.#running = false;
  }

  close(): void {
    const connection = this.#connection;
    this.stay();
    this.#connection = undefined;
    connection?.lag.setStalled(true);
    connection?.member.later(0, () => connection.stream.close());
  }

  /** Sometimes requests progress while the member has deferred the deletion's events. */
  onLargeDeletion(id: MemberId): void {
    if (this.#connection?.member.id === id && this.#world.random.oneIn(2)) {
      this.#requestProgress(this.#connection);
    }
  }

  onCrash(id: MemberId): void {
    if (this.#connection?.member.id === id) this.#disconnect();
    else if (this.#joining === id) this.#connectLater();
  }

  #disconnect(): void {
    this.#connection?.lag.setStalled(true);
    this.#connection = undefined;
    for (const view of this.#views) view.onStreamLost();
    this.#connectLater();
  }

  #connectLater(): void {
    const { queue, random } = this.#world;
    this.#joining = undefined;
    queue.after(1 + random.integer(retryUs), () => {
      const { members } = this.#parts;
      const member = members[random.integer(members.length)];
      if (member?.isUp !== true) this.#connectLater();
      else this.#connect(member);
    });
  }

  #connect(member: SimMember): void {
    this.#joining = member.id;
    member.later(0, () => {
      this.#joining = undefined;
      member.withService((service) => this.#open(member, service));
    });
  }

  #open(member: SimMember, service: MemberService): void {
    const inbox: Received[] = [];
    const lag = new WatchLag(member);
    const turns = new WatchTurns(member.id, this.#world.sites);
    const take = (received: Received): boolean => {
      inbox.push(received);
      if (inbox.length === 1) this.#readLater();
      if (received.kind === "progress") lag.onProgress(received.id);
      if (received.kind === "compacted") lag.onCompacted(received.id);
      if (inbox.length < inboxMax || this.#world.config.features.fastWatchers > 0) return true;

      lag.setStalled(true);
      if (received.kind === "events" && isLast(received.message)) {
        turns.onFilled(received.id, stream.watchers);
      }
      if (connection) connection.stalled = true;
      return false;
    };

    const sink: WatchSink = {
      mustPostpone: () => this.#postpones(connection),
      onEvents: (id, message) => take({ kind: "events", id, message }),
      onProgress: (id, revision) => take({ kind: "progress", id, revision }),
      onCompacted: (id, floor) => take({ kind: "compacted", id, floor }),
      onDenied: (id, error) => {
        check(
          error === errWatchInterrupted,
          name,
          () => `m${member.id} cancels watcher ${id}: ${error.message}`,
        );

        this.#world.sites.count("watch.interrupted");
        connection.isEnded = true;
        lag.setStalled(true);
        member.later(0, () => stream.close());
        take({ kind: "stopped" });
      },
      onStopped: () => {
        take({ kind: "stopped" });
      },
    };

    const stream = service.watches.open(sink);
    const connection: Connection = { member, stream, lag, views: new Map(), inbox, stalled: false };
    this.#connection = connection;
    this.#world.sites.count("watch.connect");

    for (const view of this.#views) this.#resume(connection, view);
    while (this.#views.length < 1 + (this.#parts.id % watchersMax)) {
      this.#watch(connection, service);
    }
  }

  /** With little memory, the unread responses of other clients sometimes delay a message. */
  #postpones(connection: Connection): boolean {
    const { config, random, sites, queue } = this.#world;
    if (config.features.memoryBytes === 0 || !random.oneIn(8)) return false;

    sites.count("watch.postponed");
    connection.lag.setStalled(true);
    queue.after(1 + random.integer(this.#readUsMax), () => this.#drain(connection));
    return true;
  }

  #watch(connection: Connection, service: MemberService): void {
    const { checker, id } = this.#parts;
    const now = service.state.revision + 1;
    const start = this.#parts.isMeasured ? 0 : this.#drawStart(now);
    const next = start === 0 ? now : start;

    this.#watcherCount++;
    const title = `watcher ${id}.${this.#watcherCount}`;
    const view = new WatchView(title, this.#drawWatched(), { checker, next });
    this.#views.push(view);
    this.#create(connection, view, start);
  }

  #resume(connection: Connection, view: WatchView): void {
    this.#create(connection, view, view.next);
  }

  #create(connection: Connection, view: WatchView, start: number): void {
    const { random, trace } = this.#world;
    const { from, to, prevKv, noPut, noDelete } = view.watched;
    const wants = { prevKv, noPut, noDelete, fragment: random.oneIn(2), progress: random.oneIn(2) };
    const key = Buffer.from(from, "latin1");
    const rangeEnd = Buffer.from(to ?? "", "latin1");
    const id = connection.stream.create({ key, rangeEnd, start, wants, id: 0 });
    if (typeof id === "string") throw new Violation(name, `a watch of ${from} is rejected: ${id}`);

    connection.lag.onCreate(id, start);
    connection.inbox.push({ kind: "created", id, view, isProxy: prevKv && wants.progress });
    if (connection.inbox.length === 1) this.#readLater();
    if (trace.on) {
      trace.line(
        `watch client ${this.#parts.id} watches ${from} at m${connection.member.id} from ${start}`,
      );
    }
  }

  /** Returns a revision in the future or the past, or, half of the time, 0 for "from now on". */
  #drawStart(now: number): number {
    const { random, sites } = this.#world;
    const kind = random.integer(4);
    if (kind === 0) {
      sites.count("watch.future");
      return now + random.integer(futureRevisionsMax);
    }
    if (kind > 1) return 0;

    sites.count("watch.past");
    return Math.max(1, now - random.integer(pastRevisionsMax));
  }

  #drawWatched(): Watched {
    const { random } = this.#world;
    const { keys, range } = this.#parts;
    const isAll = random.oneIn(2);
    const filter = this.#parts.isMeasured ? undefined : random.integer(6);
    return {
      from: isAll ? keysFrom : (keys[random.integer(keys.length || 1)] ?? keysFrom),
      to: isAll ? keysTo : undefined,
      prevKv: random.oneIn(2),
      noPut: filter === 0,
      noDelete: filter === 1,
      ...range,
    };
  }

  #readLater(): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(this.#readUsMax), () => this.#read());
  }

  #read(): void {
    const connection = this.#connection;
    if (connection === undefined) return;

    for (const received of connection.inbox.splice(0)) {
      if (received.kind === "stopped") {
        this.#disconnect();
        return;
      }
      this.#handle(connection, received);
    }

    if (!connection.stalled) return;
    connection.stalled = false;
    this.#world.sites.count("watch.stall");
    this.#drain(connection);
  }

  #drain(connection: Connection): void {
    this.#runAtMember(connection, () => {
      connection.lag.setStalled(false);
      connection.stream.drained();
    });
  }

  #actLater(): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(actionUsMax), () => {
      if (!this.#running) return;
      if (this.#connection !== undefined) this.#act(this.#connection);
      this.#actLater();
    });
  }

  #act(connection: Connection): void {
    const { random, sites } = this.#world;
    const action = random.integer(4);
    if (action === 0) {
      sites.count("watch.leave");
      const { member, stream } = connection;
      member.request(() => stream.close());
      this.#disconnect();
    } else if (action === 1) {
      this.#replaceOne(connection);
    } else {
      this.#requestProgress(connection);
    }
  }

  #requestProgress(connection: Connection): void {
    this.#runAtMember(connection, () => {
      connection.lag.onProgressRequest();
      connection.stream.requestProgress();
      if (connection.lag.isProgressPending) this.#world.sites.count("watch.deferredProgress");
    });
  }

  /** Cancels one watcher and creates another. */
  #replaceOne(connection: Connection): void {
    const [first] = connection.views;
    if (first === undefined) return;

    const [id, view] = first;
    this.#world.sites.count("watch.cancel");
    connection.views.delete(id);
    this.#views.splice(this.#views.indexOf(view), 1);

    this.#runAtMember(connection, (service) => {
      connection.lag.onCancel(id);
      check(connection.stream.cancel(id), name, () => `cannot cancel watcher ${id}`);
      this.#watch(connection, service);
    });
  }

  /** Runs `act` in the member's thread, if the stream is still open by then. */
  #runAtMember(connection: Connection, act: (service: MemberService) => void): void {
    const { member } = connection;
    member.later(0, () => {
      if (this.#connection === connection && !connection.isEnded) member.withService(act);
    });
  }

  #handle(connection: Connection, received: Exclude<Received, { kind: "stopped" }>): void {
    if (received.kind === "created") {
      connection.views.set(received.id, received.view);
      received.view.isProxy = received.isProxy;
      return;
    }
    if (received.kind === "progress" && received.id === undefined) {
      for (const view of connection.views.values()) view.onProgress(received.revision);
      return;
    }

    // Messages for a cancelled watcher are ignored.
    const view = received.id === undefined ? undefined : connection.views.get(received.id);
    if (view === undefined) return;

    const { sites } = this.#world;
    switch (received.kind) {
      case "events":
        if (received.message.fragment) sites.count("watch.fragment");
        if (received.message.laterBytes > 0) sites.count("watch.part");
        view.onEvents(decodeEvents(received.message), {
          revision: received.message.revision,
          fragment: !isLast(received.message),
        });
        break;
      case "progress":
        sites.count("watch.progress");
        view.onProgress(received.revision);
        break;
      case "compacted":
        sites.count("watch.compacted");
        view.onCompacted(received.floor);
        connection.views.delete(received.id);
        this.#runAtMember(connection, () => {
          connection.stream.cancel(received.id);
          this.#resume(connection, view);
        });
        break;
    }
  }
}

/** Whether it completes a response with all of its parts and fragments. */
const isLast = ({ fragment, laterBytes }: EventMessage): boolean => !fragment && laterBytes === 0;

function decodeEvents({ parts }: EventMessage): readonly WatchEventMessage[] {
  const response = decodeWatchResponse(Buffer.concat(parts));
  if (response instanceof Malformed) {
    throw new Violation(name, `malformed response: ${response.reason}`);
  }
  return response.events;
}

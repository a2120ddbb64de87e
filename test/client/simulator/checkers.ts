// The four properties that the client and the gateway must have. src/docs/internals/simulator.md
// states them, with their bounds and exceptions.
import { type EtcdError, errNoSpace } from "../../../src/base/errors.ts";
import { handshakeMsDefault } from "../../../src/client/connection/transport.ts";
import type { Side } from "./cluster.ts";
import { longBytes } from "./memberSide.ts";
import { startShortRequests, startStockClient } from "./plainClients.ts";
import type { Program } from "./program.ts";
import { type Episode, harmlessFaults } from "./scenario.ts";
import type { World } from "./world.ts";

/** The longest wait for a success on a fast network. */
export const progressMsMax = 14_000;
/** The gateway avoids a member after this time, or 9 s later if it only fails to complete reads. */
const gatewayMsMax = 5_000;
/** The client notices a missing response after this time. */
const silenceMs = 1_600;

export class Checkers {
  readonly #world: World;
  readonly #programs: readonly Program[];
  /** For a program that has left a member of a name, the ID of that member. */
  readonly #movedFrom = new Map<string, bigint>();
  #episode: Episode | undefined;
  /** The programs that were connected to the victim when its fault began. */
  #affected: readonly Program[] = [];
  #faultMs = 0;
  /** Whether no fault so far has given a reason to close or dial a connection. */
  #isCalm = true;
  #isFirstFault = false;
  /** Whether a client may have waited for a message whose progress it could not see. */
  #hadSlowMessages = false;
  #hadLongMessages = false;
  #hadFrozenMember = false;
  #transferMs = 0;
  #handshakesMs = 0;
  #stockSuccessMs = 0;
  #shortRequests = { served: 0, rejected: 0, unanswered: 0 };

  constructor(world: World, programs: readonly Program[]) {
    this.#programs = programs;
    this.#world = world;
    const { cluster, stranger, localCopy, gateway } = world.routes;

    cluster.onApplied = (name, number) => this.#onApplied(name, number);
    cluster.onRenewal = ({ owner }) => this.#find(owner)?.onSuccess();
    cluster.onRequest = ({ owner }) => {
      const program = this.#find(owner);
      if (program?.isConnected) program.hasLostAll = false;
    };
    cluster.onConnected = ({ owner }, { id }) => {
      const hasReturned = this.#movedFrom.get(owner) === id;
      this.#movedFrom.delete(owner);
      if (hasReturned) world.fail("Calm", `${owner} has returned to the member that it had left`);
    };
    stranger.onRequest = (side) => this.#onStrangerRequest(side);
    stranger.onRenewal = stranger.onRequest;
    localCopy.onRequest = ({ owner }) =>
      world.fail("Identity", `the gateway has led ${owner} to a cluster on its own host`);

    if (gateway === undefined) return;
    startShortRequests(world, (outcome) => {
      if (world.time.nowMs - this.#faultMs > this.#gatewayMsMax) this.#shortRequests[outcome]++;
    });
    if (this.#isObserved) {
      startStockClient(world, () => {
        this.#stockSuccessMs = world.time.nowMs;
      });
    }
  }

  get #isObserved(): boolean {
    const { route, gatewayHasLogin } = this.#world.scenario;
    return route === "follow" && gatewayHasLogin;
  }

  get #gatewayMsMax(): number {
    // An earlier fault makes the gateway more patient.
    const patienceMs = this.#isFirstFault ? 0 : 10_000;
    return gatewayMsMax + patienceMs + (this.#episode?.fault === "behind" ? 9_000 : 0);
  }

  onFault(episode: Episode): void {
    const { time, scenario } = this.#world;
    const programs = this.#programs;
    const isHarmless = harmlessFaults.includes(episode.fault);
    this.#isFirstFault = episode === scenario.episodes[0];
    this.#isCalm &&= isHarmless;
    this.#hadFrozenMember ||= episode.fault === "frozen";
    this.#episode = episode;
    this.#affected = this.#listVictimsClients();
    this.#faultMs = time.nowMs;
    this.#stockSuccessMs = time.nowMs;
    this.#shortRequests = { served: 0, rejected: 0, unanswered: 0 };

    for (const program of programs) {
      program.dialCount = 0;
      program.restartWait();
    }
  }

  /** A client that chooses among the addresses of a name must not return to the member it has left. */
  onLateReset(): void {
    const { routes, scenario } = this.#world;
    const victim = routes.cluster.members[this.#episode?.victim ?? -1];
    if (scenario.route !== "name" || victim?.condition !== "cutOff") return;

    const stayed = this.#listVictimsClients();
    const moved = this.#affected.filter((one) => one.isConnected && !stayed.includes(one));
    for (const { name } of moved) this.#movedFrom.set(name, victim.id);
  }

  #listVictimsClients(): readonly Program[] {
    const victim = this.#world.routes.cluster.members[this.#episode?.victim ?? -1];
    return [...(victim?.sides ?? [])].flatMap(({ owner }) => this.#find(owner) ?? []);
  }

  onHealed(): void {
    this.#checkDials();
    this.#checkShortRequests();
    this.#episode = undefined;
    this.#movedFrom.clear();
    for (const program of this.#programs) program.restartWait();
  }

  onError(program: Program, error: EtcdError): void {
    const lacksSpace = error.message === errNoSpace.message;
    if (lacksSpace && this.#world.routes.cluster.hasAlarm) program.onSuccess();
    if (this.#isCalm && !lacksSpace) {
      this.#world.fail("Calm", `without a fault, ${program.name} gets "${error.message}"`);
    }
  }

  check(): void {
    const { network } = this.#world;
    const programs = this.#programs;
    const transferMs = network.hasLongMessages ? longBytes / network.bytesPerMs : 0;
    this.#transferMs = Math.max(this.#transferMs, transferMs + 2 * network.delayMs);
    this.#handshakesMs = Math.max(this.#handshakesMs, network.handshakeMs * programs.length);
    this.#hadLongMessages ||= network.hasLongMessages;
    // A read and an event may share a link.
    this.#hadSlowMessages ||= 2 * this.#transferMs > silenceMs;

    for (const program of programs) {
      if (!program.hasLeft) this.#checkProgress(program);
    }
    this.#checkGateway();
  }

  #checkProgress(program: Program): void {
    const { time, routes, scenario } = this.#world;
    const { activity, waitingSinceMs, name } = program;
    if (activity === "idle") return;

    // A failover takes up to ten round trips, and a handshake for each endpoint and each attempt.
    const networkMs = 5 * this.#transferMs + 3 * routes.urls.length * this.#handshakesMs;
    // The client allows 10 kB/s for an upload, and a proxy's heartbeat restarts its wait.
    const uploadMs = activity === "writing" && this.#hadLongMessages ? longBytes / 10 : 0;
    const proxyMs = scenario.proxyStatus !== undefined && this.#hadFrozenMember ? 8_000 : 0;

    const waitedMs = time.nowMs - waitingSinceMs;
    const calmMsMax =
      4_000 +
      2 * this.#world.pauseMs +
      2 * this.#transferMs +
      routes.urls.length * this.#handshakesMs;
    const waitMsMax = progressMsMax + networkMs + uploadMs + proxyMs;
    if (waitedMs > (this.#isCalm ? calmMsMax : waitMsMax)) {
      this.#world.fail("Progress", `${name} has been ${activity} in vain for ${waitedMs | 0} ms`);
    }
  }

  #checkGateway(): void {
    const world = this.#world;
    const { gateway, gatewayLog } = world.routes;
    if (gateway === undefined) return;

    const blame = gatewayLog.find((line) => /has failed|cannot serve/.test(line));
    if (this.#isCalm && blame !== undefined) world.fail("Calm", `without a fault, ${blame}`);

    const waitedMs = world.time.nowMs - this.#stockSuccessMs;
    if (this.#isObserved && this.#episode !== undefined && waitedMs > this.#gatewayMsMax) {
      world.fail("Progress", `a client without failover has waited for ${waitedMs | 0} ms`);
    }
  }

  #checkShortRequests(): void {
    const { served, rejected, unanswered } = this.#shortRequests;
    const total = served + rejected + unanswered;

    // Without checks, the gateway rotates among the members that respond.
    const isAcceptable = this.#isObserved
      ? served === total
      : unanswered <= 2 && (total < 10 || served >= total / 4);
    if (!isAcceptable) {
      const outcomes = `${rejected} were rejected and ${unanswered} had no response`;
      this.#world.fail("Progress", `of ${total} new clients of the gateway, ${outcomes}`);
    }
  }

  #checkDials(): void {
    const { time, routes } = this.#world;
    const programs = this.#programs;
    const seconds = (time.nowMs - this.#faultMs) / 1_000;
    const endpointCount = routes.urls.length;

    // An endpoint that refuses connections is dialled up to twice per second.
    let dialsMax = 12 + 2 * seconds;
    if (this.#isCalm) {
      dialsMax = this.#hadSlowMessages ? endpointCount * (2 + seconds / 2) : 0;
    } else if (this.#episode?.fault === "reset" && this.#isFirstFault && !this.#hadSlowMessages) {
      dialsMax = endpointCount * (1 + Math.floor(seconds / (handshakeMsDefault / 1_000)));
      this.#checkReturn(seconds);
    }

    for (const { name, dialCount } of programs) {
      if (dialCount <= dialsMax) continue;
      this.#world.fail("Calm", `${name} has dialled ${dialCount} times in ${seconds | 0} s`);
    }
  }

  /** If each client waited for its handshake, all of them would have returned by now. */
  #checkReturn(seconds: number): void {
    const { routes } = this.#world;
    const programs = this.#programs;
    const handshakesMs = this.#handshakesMs * routes.urls.length;
    const absent = programs.filter(({ isConnected }) => !isConnected);
    if (absent.length > 0 && seconds * 1_000 > 2 * handshakesMs + 2_000) {
      this.#world.fail("Calm", `${absent.length} of ${programs.length} clients have not returned`);
    }
  }

  #onApplied(name: string, number: number): void {
    const world = this.#world;
    const program = this.#find(name);
    if (program === undefined || program.hasLeft) return;

    if (program.rejectedPuts.has(number)) {
      world.fail("Order", `put ${number} of ${name} is applied after an error that excludes it`);
    } else if (number === program.appliedPut) {
      world.fail("Order", `put ${number} of ${name} is applied twice`);
    } else if (number < program.appliedPut && world.scenario.release === "current") {
      world.fail("Order", `put ${number} of ${name} is applied after put ${program.appliedPut}`);
    }
    program.appliedPut = Math.max(program.appliedPut, number);
  }

  #onStrangerRequest({ owner }: Side): void {
    const program = this.#find(owner);
    if (program === undefined || program.hasLeft) return;

    // A frozen member cannot name its cluster, and neither can a proxy without its member.
    const isUnnamed = this.#hadFrozenMember || this.#world.scenario.proxyStatus !== undefined;
    if ((program.hasLostAll || isUnnamed) && !this.#isObserved) program.hasLeft = true;
    else this.#world.fail("Identity", `${owner} has been moved to another cluster`);
  }

  #find(name: string): Program | undefined {
    return this.#programs[Number(name.split("-")[1])];
  }
}

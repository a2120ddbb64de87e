// Faults that degrade a member or its links without stopping it, and reports of exited processes.
import type { Network } from "../network.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";

const packetBytesMax = 1_400;
const flapUs = 500_000;
const stepUsMax = 2_500_000;
/** The longest time from the exit of a process until a peer has evidence of it. */
const evidenceUsMax = 100_000;
const redialUsMax = 100_000;

export class PartialFaults {
  readonly #world: World;
  readonly #members: readonly SimMember[];
  readonly #network: Network;
  /** Incrementing this number ends the repeating faults. */
  #generation = 0;

  constructor(world: World, members: readonly SimMember[], network: Network) {
    this.#world = world;
    this.#members = members;
    this.#network = network;
  }

  end(): void {
    this.#generation++;
  }

  /** The observers conclude that the process of `member` has exited, whether or not it has. */
  reportExit(member: SimMember, observers = this.#peersOf(member)): void {
    for (const observer of observers) {
      observer.later(this.#world.random.integer(evidenceUsMax), () =>
        observer.handle({ kind: "peerExited", peer: member.id }),
      );
    }
  }

  /** Drops the frames of one direction. */
  mute(from: SimMember, to: SimMember): void {
    this.#network.partition(from.id, to.id);
  }

  partition(member: SimMember, peers = this.#peersOf(member)): void {
    for (const { id } of peers) {
      this.#network.partition(member.id, id);
      this.#network.partition(id, member.id);
    }
  }

  delay(member: SimMember, oneWayUs: number, peers = this.#peersOf(member)): void {
    for (const { id } of peers) {
      this.#network.slow(member.id, id, oneWayUs);
      this.#network.slow(id, member.id, oneWayUs);
    }
  }

  dropLargeFrames(
    member: SimMember,
    direction: "outbound" | "inbound",
    peers = this.#peersOf(member),
  ): void {
    for (const { id } of peers) {
      if (direction === "outbound") this.#network.limitFrames(member.id, id, packetBytesMax);
      else this.#network.limitFrames(id, member.id, packetBytesMax);
    }
  }

  /** The member's links are down for half of each second. Frames arrive afterwards, as with TCP. */
  flap(member: SimMember, forUs = Number.POSITIVE_INFINITY): void {
    this.#repeat(forUs, () => {
      for (const { id } of this.#peersOf(member)) {
        this.#network.stall(member.id, id, flapUs);
        this.#network.stall(id, member.id, flapUs);
      }
      return 2 * flapUs;
    });
  }

  /**
   * A proxy closes one or all of the member's connections to each peer, and they soon open again.
   */
  reconnect(member: SimMember): void {
    const { queue, random } = this.#world;
    for (const peer of this.#peersOf(member)) {
      const isLast = random.oneIn(2);
      const downUs = random.integer(redialUsMax);
      for (const [from, to] of [[member, peer] as const, [peer, member] as const]) {
        this.#network.close(from.id, to.id, { isLast });
        from.later(0, () => from.handle({ kind: "peerDisconnected", peer: to.id }));
        queue.after(downUs, () => {
          this.#network.reopen(from.id, to.id);
          if (to.isUp) from.later(0, () => from.handle({ kind: "peerConnected", peer: to.id }));
        });
      }
    }
  }

  /** The member's event loop runs only briefly between long pauses. */
  overload(member: SimMember): void {
    this.#repeat(Number.POSITIVE_INFINITY, () => {
      const us = 50_000 + this.#world.random.integer(150_000);
      member.pause(us);
      return us + this.#world.config.turnUsMax + 1;
    });
  }

  /**
   * Within 10 s: the member's store hangs, then the disks of the learners, and then its log becomes
   * slow until its process is killed and restarted.
   */
  degrade(member: SimMember, all: readonly SimMember[]): void {
    const { queue, random } = this.#world;
    const learners = all.filter((each) => each.member?.service.status().isLearner);
    const steps = [
      (): void => member.disk.delayStore(Number.POSITIVE_INFINITY),
      (): void => {
        member.disk.delayStore(0);
        for (const { disk } of learners) disk.hang(random.integer(4 * stepUsMax));
      },
      (): void => member.disk.delaySyncs(random.integer(stepUsMax)),
      (): void => {
        member.crash("scenario");
        member.disk.delaySyncs(0);
        this.reportExit(member);
      },
      (): void => member.start(),
    ];

    let atUs = 0;
    for (const step of steps) {
      queue.after(atUs, step);
      atUs += random.integer(stepUsMax);
    }
  }

  /** @param act returns the time until its next call. */
  #repeat(forUs: number, act: () => number): void {
    const generation = this.#generation;
    const us = act();
    this.#world.queue.after(us, () => {
      if (generation === this.#generation && us < forUs) this.#repeat(forUs - us, act);
    });
  }

  #peersOf(member: SimMember): readonly SimMember[] {
    return this.#members.filter((each) => each !== member);
  }
}

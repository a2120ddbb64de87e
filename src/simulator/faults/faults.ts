// What goes wrong and when: crashes at any step, pauses, drifting clocks, partitions, slow disks.
import type { MemberId } from "../../base/brand.ts";
import type { Network } from "../network.ts";
import { type FaultKind, faultKinds } from "../seedConfig.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf, type World } from "../world.ts";
import { PartialFaults } from "./partialFaults.ts";
import { crashSites, snapshotSites } from "./sites.ts";

/** A member that is armed to crash at a site does so within this many hits. */
const hitsMax = 30;
const slowSyncUsMax = 600_000;
const slownessMax = 400;
/** This exceeds an election, so that messages arrive from an earlier term. */
const slowLinkUsMax = 4_000_000;
/** A link that gets slower and slower does so in steps. */
const slowerByUs = 200_000;
const slowerEachUs = 250_000;
/** Time for the others to write more than their logs keep. */
const lagUs = 1_000_000;
/** A member in a crash loop runs about this long, this many times. */
const loopUptimeUsMax = 400_000;
const loopCrashesMax = 6;
const imageAgeUsMax = 3_000_000;
/** A member that stops waits up to two seconds for the keys of its lock calls to be removed. */
const drainPollUs = 50_000;
const drainPollsMax = 40;

export class Faults {
  readonly partial: PartialFaults;
  readonly #world: World;
  readonly #members: readonly SimMember[];
  readonly #network: Network;
  readonly #weightedKinds: readonly FaultKind[];

  readonly #injectors: Readonly<Record<FaultKind, (member: SimMember) => void>> = {
    crash: (member) => this.#crash(member),
    crashLeader: (member) => this.#crash(this.#leader() ?? member),
    crashAll: () => {
      for (const member of this.#members) this.#crash(member);
    },
    crashLoop: (member) => this.#crashAgain(member, 1 + this.#world.random.integer(loopCrashesMax)),
    crashAtSite: (member) => this.#armSite(member),
    stop: (member) => this.#stop(member),
    campaign: (member) => member.handle({ kind: "campaign" }),
    transfer: (member) => this.#transfer(member),
    pause: (member) => member.pause(this.#upTo(this.#world.config.faults.pauseUsMax)),
    split: (member) => this.#split((each) => each !== member && this.#world.random.oneIn(2)),
    isolate: (member) => this.#split((each) => each === member),
    isolateLeader: (member) => {
      const leader = this.#leader() ?? member;
      this.#split((each) => each === leader);
    },
    delayThenIsolate: (member) => this.#delayThenIsolate(this.#leader() ?? member),
    cutOneWay: (member) => this.#cutOneWay(member),
    slowLink: (member) => this.#slowLink(member),
    heal: () => this.#network.healLinks(),
    slowDisk: (member) => this.#slowDown(member),
    fullDisk: (member) => member.disk.fill(),
    clock: (member) => this.#skew(member),
    falseExit: (member) => {
      const leader = this.#leader() ?? member;
      this.partial.reportExit(leader);
      if (this.#world.random.oneIn(2)) this.#split((each) => each === leader);
    },
    flapLeader: (member) => this.partial.flap(this.#leader() ?? member, this.#durationUs()),
    dropLargeFrames: (member) => {
      const direction = this.#world.random.oneIn(2) ? "inbound" : "outbound";
      this.partial.dropLargeFrames(this.#leader() ?? member, direction);
      this.#healLater();
    },
    partitionFromLeader: (member) => {
      this.partial.partition(this.#leader() ?? member, [member]);
      this.#healLater();
    },
    slowLeaderDisk: (member) => {
      const { disk } = this.#leader() ?? member;
      disk.delaySyncs(this.#upTo(slowSyncUsMax));
      this.#undoLater(this.#durationUs(), () => disk.delaySyncs(0));
    },
    hangDisk: ({ disk }) => disk.hang(this.#upTo(this.#world.config.faults.pauseUsMax)),
    rollBack: (member) => this.#rollBack(member),
    reconnect: (member) =>
      this.partial.reconnect(this.#world.random.oneIn(2) ? (this.#leader() ?? member) : member),
  };

  #running = true;
  #hasLeader = false;

  constructor(world: World, members: readonly SimMember[], network: Network) {
    this.#world = world;
    this.#members = members;
    this.#network = network;
    this.partial = new PartialFaults(world, members, network);
    const { weights } = world.config.faults;
    this.#weightedKinds = faultKinds.flatMap((kind) =>
      Array.from({ length: weights[kind] }, () => kind),
    );
  }

  begin(): void {
    for (const member of this.#members) this.#skew(member);
    const { queue, config } = this.#world;
    if (config.faults.gapUs > 0) this.#next();

    const { preVoteFromUs } = config;
    if (preVoteFromUs === 0) return;
    queue.after(preVoteFromUs, () => {
      this.#world.sites.count("preVote.on");
      for (const member of this.#members) this.#crash(member);
    });
  }

  /** A leader was just elected, and few members know it yet. */
  onLeader(id: MemberId): void {
    const { random, config, sites } = this.#world;
    const isFirst = !this.#hasLeader;
    this.#hasLeader = true;
    if (!this.#running || isFirst || !random.oneIn(config.faults.partitionAtElection)) return;

    sites.count("partitionAtElection");
    // The previous leader may be isolated, so heal before the new partition.
    this.#network.healLinks();
    this.#split((each) => each.id !== id && random.oneIn(2));
  }

  /** Ends all faults and starts all members. */
  end(): void {
    this.#running = false;
    const { trace, sites } = this.#world;
    if (trace.on) trace.line("heal");

    this.#network.heal();
    this.partial.end();
    for (const member of this.#members) {
      sites.disarm(member.id);
      member.disk.heal();
      member.wake();
      member.start();
    }
  }

  #next(): void {
    const { queue, random, config } = this.#world;
    const { gapUs } = config.faults;
    queue.after(1 + random.integer(2 * gapUs), () => {
      if (!this.#running) return;
      const kind = this.#weightedKinds[random.integer(this.#weightedKinds.length)];
      if (kind !== undefined) this.#inject(kind);
      this.#next();
    });
  }

  #inject(kind: FaultKind): void {
    const { trace, sites } = this.#world;
    const member = anyOf(this.#world, this.#members);
    if (trace.on) trace.line(`fault ${kind} (m${member.id})`);
    sites.count(kind);
    const isHolding = this.#members.some((each) => each.member?.internals.isHoldingEntries);
    if (isHolding) sites.count(`held.${kind}`);
    this.#injectors[kind](member);
  }

  #leader(): SimMember | undefined {
    return this.#members.find(({ member }) => member?.service.status().role === "leader");
  }

  #upTo(usMax: number): number {
    return 1 + this.#world.random.integer(usMax);
  }

  #crash(member: SimMember): void {
    if (!member.isUp) return;
    member.crash("fault");
    // Peers notice the exit of a process, but not the failure of its machine.
    if (this.#world.random.oneIn(2)) this.partial.reportExit(member);
    member.restartLater(this.#upTo(this.#world.config.faults.downUsMax));
  }

  #crashAgain(member: SimMember, crashesLeft: number): void {
    if (crashesLeft === 0 || !this.#running) return;

    member.crash("loop");
    member.restartLater(1_000);
    this.#world.queue.after(this.#upTo(loopUptimeUsMax), () =>
      this.#crashAgain(member, crashesLeft - 1),
    );
  }

  /** Saves an image of the member's disk, and restores it a little later. */
  #rollBack(member: SimMember): void {
    // As with damage, the minority that may be affected is undefined while the members change.
    if (!member.isUp || this.#world.config.operator.gapUs > 0) return;

    member.crash("disk image");
    const restore = member.disk.saveImage();
    member.restartLater(1_000);

    this.#undoLater(this.#upTo(imageAgeUsMax), () => {
      if (!member.isUp) return;
      this.#crash(member);
      const isRestored = restore();
      const { trace } = this.#world;
      if (isRestored && trace.on) trace.line(`m${member.id} is rolled back to its disk image`);
    });
  }

  #stop(member: SimMember, pollsLeft = drainPollsMax): void {
    let isDrained = true;
    member.run(() => {
      for (const drain of member.drains) {
        if (!drain(pollsLeft === 0)) isDrained = false;
      }
    });
    if (!isDrained && pollsLeft > 0) {
      member.later(drainPollUs, () => {
        if (this.#running) this.#stop(member, pollsLeft - 1);
      });
      return;
    }

    member.handle({ kind: "stop" });
    this.#crash(member);
  }

  #armSite(member: SimMember): void {
    const { random, sites, config } = this.#world;
    // Without log compaction, no snapshot is needed.
    const kinds = config.compactEntries === 0 ? 1 : 2;
    const armed = random.integer(kinds) === 0 ? crashSites : snapshotSites;
    const site = armed[random.integer(armed.length)];
    if (site === undefined || !member.isUp) return;

    if (armed === snapshotSites) {
      // A member passes these sites only if it has missed so much that it needs a snapshot.
      member.crash("lags behind");
      member.restartLater(lagUs + this.#upTo(this.#world.config.faults.downUsMax));
    }

    // Logs are compacted only a few times per incarnation.
    const isRare = armed === snapshotSites || site.startsWith("log.compact");
    sites.arm(member.id, site, this.#upTo(isRare ? 1 : hitsMax));
  }

  /** Requests a leadership transfer, which may fail. */
  #transfer(to: SimMember): void {
    const { sites } = this.#world;
    const completion = {
      onResult: () => sites.count("transfer.done"),
      onRejected: () => sites.count("transfer.rejected"),
    };
    this.#leader()?.withService((service) => service.transferLeadership(to.id, completion));
  }

  /** Partitions the cluster in two, temporarily. */
  #split(isApart: (member: SimMember) => boolean): void {
    const apart = new Set(this.#members.filter(isApart));
    for (const a of this.#members) {
      for (const b of this.#members) {
        if (apart.has(a) !== apart.has(b)) this.#network.partition(a.id, b.id);
      }
    }
    this.#healLater();
  }

  /** Partitions a member in one direction, from all peers or from one. */
  #cutOneWay(member: SimMember): void {
    for (const [from, to] of this.#drawLinks(member, 2)) this.#network.partition(from, to);
    this.#healLater();
  }

  /**
   * Delays the member's inbound messages, then drops its outbound ones, so that it notices late.
   */
  #delayThenIsolate(member: SimMember): void {
    const slowUsMax = this.#upTo(slowLinkUsMax);
    const others = this.#members.filter((each) => each !== member);

    // The delay grows gradually, so that the member sees no gap.
    const slowDown = (us: number): void => {
      if (!this.#running) return;
      if (us < slowUsMax) {
        for (const { id } of others) this.#network.slow(id, member.id, us);
        this.#world.queue.after(slowerEachUs, () => slowDown(us + slowerByUs));
        return;
      }

      for (const { id } of others) this.#network.partition(member.id, id);
      this.#healLater();
    };
    slowDown(slowerByUs);
  }

  /** Delays a member's inbound or outbound messages by seconds, for all peers or for one. */
  #slowLink(member: SimMember): void {
    const links = this.#drawLinks(member, 3);
    const us = this.#upTo(slowLinkUsMax);
    for (const [from, to] of links) this.#network.slow(from, to, us);
    this.#healLater();
  }

  /** One direction of the member's links, to one peer or to all. */
  #drawLinks({ id }: SimMember, outwardsOneIn: number): (readonly [MemberId, MemberId])[] {
    const { random } = this.#world;
    const isOutwards = random.oneIn(outwardsOneIn);
    const peers = random.oneIn(2) ? [anyOf(this.#world, this.#members)] : this.#members;
    return peers
      .filter((peer) => peer.id !== id)
      .map((peer) => (isOutwards ? [id, peer.id] : [peer.id, id]));
  }

  #healLater(): void {
    this.#undoLater(this.#durationUs(), () => this.#network.healLinks());
  }

  #durationUs(): number {
    return this.#upTo(this.#world.config.faults.partitionUsMax);
  }

  /** Does nothing after `end`, when it could undo the fault of a scenario. */
  #undoLater(us: number, undo: () => void): void {
    this.#world.queue.after(us, () => {
      if (this.#running) undo();
    });
  }

  #slowDown({ disk }: SimMember): void {
    disk.slowness = this.#upTo(slownessMax);
    this.#world.queue.after(this.#upTo(this.#world.config.faults.pauseUsMax), () => {
      disk.slowness = 1;
    });
  }

  #skew({ clock }: SimMember): void {
    const { random, config } = this.#world;
    clock.setRate(1 + (random.integer(2 * config.driftMax + 1) - config.driftMax) / 1000);
  }
}

// A cluster in one thread and virtual time: members, network, disks, clients, faults and checkers.

import { LogIndex, MemberId } from "../base/brand.ts";
import type { Prng } from "../base/prng.ts";
import type { MemberInfo } from "../member/membership/memberInfo.ts";
import { everyMember } from "../raft/membership.ts";
import { majorityOf } from "../raft/quorum.ts";
import type { Membership } from "../raft/types.ts";
import { restoredRow } from "../state/apply/restoredState.ts";
import { Table } from "../storage/engine.ts";
import { CheckerSet } from "./checkers/checkerSet.ts";
import { check } from "./checkers/violation.ts";
import { ConfigClient } from "./clients/configClient.ts";
import { CounterClient } from "./clients/counterClient.ts";
import { DisturbingClients } from "./clients/disturbingClients.ts";
import { LeaseClient } from "./clients/leaseClient.ts";
import { LockClient } from "./clients/lockClient.ts";
import { MaintenanceClient } from "./clients/maintenanceClient.ts";
import { Operator, peerUrlOf } from "./clients/operator.ts";
import { OrderedClient } from "./clients/orderedClient.ts";
import { UserClient } from "./clients/userClient.ts";
import { WatchClient } from "./clients/watchClient.ts";
import { Workload } from "./clients/workload.ts";
import type { Doubles } from "./doubles.ts";
import { EventQueue } from "./eventQueue.ts";
import { Faults } from "./faults/faults.ts";
import { Sites } from "./faults/sites.ts";
import { Network } from "./network.ts";
import type { SeedConfig } from "./seedConfig.ts";
import { SimMember } from "./simMember.ts";
import { SimDisk } from "./storage/disk.ts";
import { DurableRecord } from "./storage/durableRecord.ts";
import { drawVolumes, type Volume } from "./storage/volume.ts";
import { Trace, type TraceSink } from "./trace.ts";
import type { World } from "./world.ts";

/** Time from a membership change until the operator starts or stops the member. */
const operatorDelayUsMax = 2_000_000;

export interface SimOptions {
  readonly random: Prng;
  readonly config: SeedConfig;
  readonly doubles: Doubles;
  readonly traceSink: TraceSink | undefined;
}

interface InitialDisk {
  readonly durable: DurableRecord;
  readonly membership: Membership;
  readonly volume: Volume | undefined;
}

export class SimCluster {
  readonly queue = new EventQueue();
  readonly sites = new Sites();
  /** The committed members, including those that have not started yet. */
  readonly members: SimMember[];
  readonly checkers: CheckerSet;

  readonly workload: Workload;
  readonly watchClients: readonly WatchClient[];
  readonly leaseClients: readonly LeaseClient[];
  readonly lockClients: readonly LockClient[];
  readonly userClients: readonly UserClient[];
  readonly orderedClients: readonly OrderedClient[];
  readonly counterClient: CounterClient;

  readonly faults: Faults;
  readonly operator: Operator;
  readonly maintenance: MaintenanceClient;
  readonly configClient: ConfigClient;

  readonly config: SeedConfig;
  readonly disturbing: DisturbingClients;
  readonly world: World;
  readonly network: Network;

  /** All members, including former ones and spares. */
  readonly #all: ReadonlyMap<MemberId, SimMember>;
  /** The IDs that have been in a committed membership at some time. */
  readonly #known: Set<MemberId>;
  /** The IDs that appear in the log of any member, committed or not. */
  readonly #listed = new Set<MemberId>();
  #healed = false;

  constructor({ random, config, doubles, traceSink }: SimOptions) {
    const { queue, sites } = this;
    const trace = new Trace(queue, traceSink);
    const world = { queue, random, trace, sites, config, doubles };
    this.config = config;
    this.world = world;

    const spares = config.operator.gapUs === 0 ? 0 : config.operator.spares;
    const ids = Array.from({ length: config.members + spares }, (_, i) => MemberId(BigInt(i + 1)));
    const voters = ids.slice(0, config.members);
    const membership = { voters, outgoing: [], learners: [] };
    this.#known = new Set(voters);

    const durables = new Map(ids.map((id) => [id, new DurableRecord()]));
    this.checkers = new CheckerSet(queue, durables, {
      driftMax: config.driftMax,
      onMark: (mark) => world.sites.count(mark),
      membership,
      baseIndex: config.features.skippedEntries,
      onMembership: (changed) => this.#onMembership(changed),
      onLeader: (id) => this.faults.onLeader(id),
    });

    this.network = new Network(
      {
        queue,
        random,
        trace,
        sites,
        config: config.network,
        onSend: (from, to, bytes) => this.checkers.onSend(from, to, bytes),
        forgottenTerm: (id) => durables.get(id)?.forgotten?.term,
        deliver: (from, to, bytes) => this.#requireMember(to).receive(from, bytes),
      },
      ids,
    );

    // A joining member has an empty log, and learns the initial membership by replication.
    const none = { voters: [], outgoing: [], learners: [] };
    const volumes = drawVolumes(random, config.features, ids.length);
    this.#all = new Map(
      [...durables].map(([id, durable], i) => {
        const initialMembers = voters.includes(id) ? membership : none;
        const disk = { durable, membership: initialMembers, volume: volumes[i] };
        return [id, this.#newMember(world, id, disk)];
      }),
    );
    this.members = voters.map((id) => this.#requireMember(id));

    this.workload = new Workload(world, this.checkers, this.members);
    const { members, workload, checkers } = this;
    this.watchClients = Array.from({ length: config.load.watchClients }, (_, id) => {
      const readUsMax = config.load.readUsMax * (id + 1);
      const parts = { id, checker: checkers.watches, members, keys: workload.keys, readUsMax };
      return new WatchClient(world, parts);
    });
    this.leaseClients = Array.from(
      { length: config.load.leaseClients },
      (_, id) => new LeaseClient(world, { id, members, checker: checkers.leases }),
    );
    this.lockClients = Array.from({ length: config.load.lockClients }, (_, id) => {
      const latest = (): number => checkers.history.latest;
      return new LockClient(world, { id, members, checker: checkers.locks, latest });
    });
    this.userClients = Array.from(
      { length: config.features.userClients },
      (_, id) => new UserClient(world, { id, members, checker: checkers.permissions }),
    );
    this.orderedClients = Array.from(
      { length: config.features.orderedClients },
      (_, id) => new OrderedClient(world, { id, members, checker: checkers.lateWrites }),
    );
    this.counterClient = new CounterClient(world, checkers.counters, members);
    checkers.onLargeDeletion = (id) => {
      for (const client of this.watchClients) client.onLargeDeletion(id);
    };

    this.maintenance = new MaintenanceClient(world, checkers, members);
    this.configClient = new ConfigClient(world, checkers.history, members);
    this.disturbing = new DisturbingClients(world);
    this.faults = new Faults(world, this.members, this.network);
    this.operator = new Operator(world, {
      members,
      membership: () => checkers.membership,
      spares: () => ids.filter((id) => !this.#known.has(id)),
      removed: () => [...this.#known].filter((id) => !members.includes(this.#requireMember(id))),
    });
  }

  begin(): void {
    for (const member of this.members) member.start();

    this.faults.begin();
    this.operator.begin();
    this.maintenance.begin();
    this.configClient.begin();
    this.workload.begin();
    this.disturbing.begin(this.members);
    for (const client of this.watchClients) client.begin();
    for (const client of this.leaseClients) client.begin();
    for (const client of this.lockClients) client.begin();
    for (const client of this.userClients) client.begin();
    for (const client of this.orderedClients) client.begin();
    this.counterClient.begin();
  }

  /**
   * Ends all faults, also on the disks of spares. Members that appear only in an uncommitted change
   * are started, since a sole voter may need the second one to lead again.
   */
  heal(): void {
    this.operator.end();
    this.maintenance.end();
    this.configClient.end();
    this.disturbing.end();
    this.faults.end();

    this.#healed = true;
    for (const member of this.#all.values()) member.disk.heal();
    for (const id of this.#listed) this.#startListed(id);
  }

  run(us: number): void {
    this.queue.runUntil(this.queue.nowUs + us);
  }

  #newMember(world: World, id: MemberId, { durable, membership, volume }: InitialDisk): SimMember {
    const { queue, random, sites, config } = world;
    const { checkers } = this;
    const disk = new SimDisk(
      {
        id,
        queue,
        random,
        sites,
        durable,
        volume,
        config: config.disk,
        coldReadUs: config.features.coldReadUs,
        later: (delayUs, run) => member.later(delayUs, run),
        onSave: (write, log) => checkers.onSave(id, write, log),
        onStoreWrite: () => {
          if (member.applier) checkers.onStoreWrite(id, member.applier);
        },
        mayDamage: () => this.#mayDamage(id),
        onDurable: () => checkers.onDurable(id),
        onRollback: () => checkers.onRollback(id),
      },
      membership,
    );

    if (config.features.restoreBump > 0 && membership.voters.length > 0) {
      disk.preload([{ table: Table.meta, ...restoredRow({ revision: 1, isProvisional: true }) }]);
    }

    const onCrash = (): void => {
      this.workload.onCrash(id);
      this.operator.onCrash(id);
      this.maintenance.onCrash(id);
      for (const client of this.watchClients) client.onCrash(id);
      for (const client of this.lockClients) client.onCrash(id);
    };
    const initialMembers = (): readonly MemberInfo[] => this.#infosFor(membership);
    const onMemberListed = (listed: MemberId): void => {
      this.#listed.add(listed);
      if (this.#healed) this.#startListed(listed);
    };

    const parts = {
      id,
      disk,
      checkers,
      onCrash,
      onMemberListed,
      initialMembers,
      network: this.network,
    };
    const member = new SimMember(world, parts);
    if (config.features.skippedEntries > 0 && membership.voters.length > 0) {
      disk.skipEntries(LogIndex(config.features.skippedEntries), membership);
    }
    return member;
  }

  /** The initial members, or the current ones for a joining member. */
  #infosFor(beginning: Membership): readonly MemberInfo[] {
    if (this.world.config.operator.gapUs === 0) return [];

    const membership = beginning.voters.length > 0 ? beginning : this.checkers.membership;
    return everyMember(membership).map((id) => ({
      id,
      name: `m${id}`,
      peerUrls: [peerUrlOf(id)],
      clientUrls: [],
      isLearner: membership.learners.includes(id),
    }));
  }

  /** The operator starts added members, and later stops removed ones. */
  #onMembership(membership: Membership): void {
    const { queue, random, trace } = this.world;
    const ids = everyMember(membership);
    if (trace.on) {
      const { voters, outgoing, learners } = membership;
      trace.line(`committed: voters ${voters}; outgoing ${outgoing}; learners ${learners}`);
    }

    for (const id of ids) {
      const member = this.#requireMember(id);
      if (this.members.includes(member)) continue;
      check(!this.#known.has(id), "membership", () => `m${id} was removed and is a member again`);
      this.#known.add(id);
      this.members.push(member);
      queue.after(random.integer(operatorDelayUsMax), () => member.start());
    }

    for (const member of this.members.filter(({ id }) => !ids.includes(id))) {
      this.members.splice(this.members.indexOf(member), 1);
      queue.after(random.integer(operatorDelayUsMax), () => member.retire());
    }
  }

  /** Skips current and former members, which are already started or must stay down. */
  #startListed(id: MemberId): void {
    if (this.#known.has(id)) return;
    const { queue, random } = this.world;
    queue.after(random.integer(operatorDelayUsMax), () => this.#requireMember(id).start());
  }

  /** Only a minority may be damaged at a time, since a damaged member does not vote. */
  #mayDamage(id: MemberId): boolean {
    const others = this.members.filter((member) => member.id !== id);
    const damaged = 1 + others.filter(({ disk }) => disk.isDamaged).length;
    return this.members.length - damaged >= majorityOf(this.members.length);
  }

  #requireMember(id: MemberId): SimMember {
    const member = this.#all.get(id);
    if (member === undefined) throw new RangeError(`no member ${id}`);
    return member;
  }
}

// Three simulated hosts with etcd's flags. They open connections as the server does: each member
// decides on the other's handshake (member/agreement/handshakes.ts).

import { MemberId, noLease } from "../../../src/base/brand.ts";
import { emptyBytes, utf8Bytes } from "../../../src/base/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Greeting } from "../../../src/member/agreement/handshakes.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import type { Member } from "../../../src/member/member.ts";
import type { ChangeRequest } from "../../../src/member/membership/changeRequest.ts";
import type { MemberInfo } from "../../../src/member/membership/memberInfo.ts";
import type { PeerStatus } from "../../../src/member/peer/link.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { check } from "../../../src/simulator/checkers/violation.ts";
import { EventQueue } from "../../../src/simulator/eventQueue.ts";
import { cloneEngine } from "../../../src/simulator/storage/disk.ts";
import type { World } from "../../../src/simulator/world.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { fingerprintRow, restoredRow } from "../../../src/state/apply/restoredState.ts";
import { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import { MemoryLog } from "../../../src/storage/wal/memoryLog.ts";
import type { ClusterKind, Hosts, Observation, SnapshotFile } from "./hosts.ts";
import { allHosts } from "./operator.ts";
import { fillDirectory } from "./restoredDirectory.ts";
import { runSequence } from "./sequence.ts";
import { SimulatedEtcd } from "./simulatedEtcd.ts";
import { type DataDirectory, type ForceEvent, SimulatedHost } from "./simulatedHost.ts";

const electionUs = defaultTiming.tickMs * defaultTiming.electionTicks * 1_000;
const pollUs = 10_000;
const kinds = ["flags", "flags", "import", "import", "conversion"] as const;

export function checkOperatorSequence(world: Pick<World, "sites" | "trace">, seed: number): void {
  const random = new Prng(seed);
  const { done } = runSequence({
    hosts: new SimulatedHosts(random, (event) => world.sites.count(`operator.${event}`)),
    random,
    trace: (line) => {
      if (world.trace.on) world.trace.line(`operator: ${line}`);
    },
    onChecked: (rule) => world.sites.count(`operator.${rule}`),
  }).next();
  check(done === true, "operator", () => "a simulated host has returned a promise");
}

function encodeKeyPut(key: string): Uint8Array {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  const request = { key: utf8Bytes(key), value: emptyBytes, lease: noLease, ...flags };
  return encodePutRequest(new Writer(), request);
}

export class SimulatedHosts implements Hosts {
  readonly kind: ClusterKind;
  readonly isGrown: boolean;
  readonly unreachableHost: number | undefined;

  readonly #queue = new EventQueue();
  readonly #random: Prng;
  readonly #hosts: readonly SimulatedHost[];
  readonly #spare: SimulatedHost;
  readonly #wiped = new Map<number, DataDirectory | undefined>();
  /** These hosts have --initial-cluster-state existing. */
  readonly #joined = new Set<number>();
  readonly #etcd = new SimulatedEtcd();
  readonly #converted = new Set<number>();
  readonly #keys: string[] = [];
  #lastId = 100n;

  constructor(random: Prng, onForce = (_event: ForceEvent): void => {}) {
    this.kind = kinds[random.integer(kinds.length)] ?? "flags";
    this.isGrown = this.kind === "flags" && random.oneIn(3);
    this.unreachableHost = random.oneIn(4) ? random.integer(allHosts.length) : undefined;
    this.#random = random;

    const parts = { queue: this.#queue, random, compacts: random.oneIn(2), onForce };
    this.#hosts = allHosts.map((host) => new SimulatedHost(`h${host}`, parts));
    this.#spare = new SimulatedHost("spare", parts);
  }

  create(): void {
    for (const index of this.isGrown ? [0] : allHosts) {
      if (this.kind === "conversion") {
        const directory = this.#initialDirectory(index, undefined);
        this.#host(index).directory = directory;
        this.#etcd.create(directory);
      }
      this.start(index, { force: false });
    }
  }

  start(index: number, { force }: { readonly force: boolean }): void {
    const host = this.#host(index);
    if (host.isFrozen) host.unfreeze();
    if (host.member !== undefined) return;

    if (host.directory !== undefined && this.#etcd.owns(host.directory)) {
      if (!this.#converted.has(index)) {
        this.#etcd.start(host.directory);
        return;
      }
      this.#etcd.convert(host.directory, encodeKeyPut);
    }

    if (host.directory === undefined && this.#joined.has(index)) {
      host.exit = "refused";
    } else {
      const file = this.kind === "import" ? "etcd" : undefined;
      this.#boot(host, host.directory ?? this.#initialDirectory(index, file), force);
    }
  }

  freeze(index: number): void {
    this.#host(index).freeze();
  }

  stop(index: number): void {
    const host = this.#host(index);
    if (host.directory !== undefined) this.#etcd.stop(host.directory);
    host.stop();
    host.exit = undefined;
  }

  convert(index: number): void {
    this.#converted.add(index);
  }

  /** With etcd's flags, a member does not remember that it gave way. */
  resume(): void {}

  copy(index: number): void {
    const { directory } = this.#host(index);
    this.#wiped.set(index, directory && this.#copyDirectory(directory));
  }

  wipe(index: number): void {
    this.#wiped.set(index, this.#host(index).directory);
    this.#host(index).directory = undefined;
  }

  rollBackDisk(index: number): void {
    this.#host(index).directory = this.#wiped.get(index);
  }

  /** A simulated file has a fingerprint, but no keys. */
  save(): void {}

  restore(index: number, file: SnapshotFile): void {
    this.#host(index).directory = this.#initialDirectory(index, file);
  }

  runClone(index: number): void {
    const { directory } = this.#host(index);
    if (directory === undefined) return;

    this.#boot(this.#spare, this.#copyDirectory(directory), true);
    this.#put(this.#spare, "clone");
    this.pause(2);
    this.#spare.stop();
  }

  remove(index: number, via: number): boolean {
    const { member } = this.#host(via);
    if (member === undefined || !this.#read(member)) return false;

    const { name } = this.#host(index);
    const listed = member.service.members().find(({ peerUrls }) => peerUrls.includes(name));
    return listed === undefined || this.#change(member, { kind: "remove", id: listed.id });
  }

  join(index: number, via: number): boolean {
    const host = this.#host(index);
    const { member } = this.#host(via);
    this.#lastId++;
    const id = MemberId(this.#lastId);
    if (!member || !this.#change(member, { kind: "addVoter", id, peerUrls: [host.name] })) {
      return false;
    }

    const { clusterId } = member.service;
    const members = member.service.members();
    host.directory = this.#newDirectory({ clusterId, id, members }, []);
    this.#joined.add(index);
    return true;
  }

  put(index: number, key: string): boolean {
    return this.#put(this.#host(index), key);
  }

  observe(index: number): Observation {
    const host = this.#host(index);
    if (host.directory && this.#etcd.runs(host.directory)) return this.#observeEtcd(host.directory);
    if (host.isFrozen) return { state: "off" };

    const isServing = host.member !== undefined && this.#read(host.member);
    const { member, exit } = host;
    if (exit !== undefined || member === undefined) return { state: exit ?? "off" };
    if (!isServing) return { state: member.service.isIsolated ? "isolated" : "waiting" };

    const { applier, divergence } = member.internals;
    const { store, historyId = "" } = applier;
    const { conflict } = member.internals.numbers();
    const keys = this.#keys.filter((key) => store.read.versionAt(key, store.revision));
    return {
      state: "serving",
      clusterId: `${member.service.clusterId}`,
      memberId: `${member.id}`,
      memberIds: member.service.members().map(({ id }) => `${id}`),
      historyId,
      keys,
      reportsDifference: divergence.differences.size > 0,
      reportsConflict: conflict.length > 0,
      name: member.service.members().find(({ id }) => id === member.id)?.name,
      ownSide: conflict[0]?.running?.map(({ name }) => name),
    };
  }

  pause(electionTimeouts: number): void {
    this.#queue.runUntil(this.#queue.nowUs + electionTimeouts * electionUs);
  }

  #observeEtcd({ clusterId, id, members }: DataDirectory): Observation {
    const { keys } = this.#etcd;
    if (keys === undefined) return { state: "waiting" };

    return {
      state: "serving",
      clusterId: `${clusterId}`,
      memberId: `${id}`,
      memberIds: members.map((member) => `${member.id}`),
      historyId: "etcd",
      keys,
      reportsDifference: false,
      reportsConflict: false,
    };
  }

  #boot(host: SimulatedHost, directory: DataDirectory, force: boolean): void {
    host.start(directory, force);

    const { member } = host;
    const dialLater = (delayUs: number): void =>
      this.#queue.after(delayUs, () => {
        if (host.member !== member) return;
        for (const { id, peerUrls } of host.links) this.#dial(host, id, peerUrls[0]);
        dialLater(electionUs / 2 + this.#random.integer(electionUs / 2));
      });
    if (member !== undefined) dialLater(1 + this.#random.integer(pollUs));
  }

  #dial(from: SimulatedHost, id: MemberId, url: string | undefined): void {
    const to = this.#hosts.find(({ name }, at) => name === url && at !== this.unreachableHost);
    const dialler = from.member;
    const acceptor = to?.member;
    if (!to || !dialler || acceptor?.id !== id || id === dialler.id) return;
    if (from.exit || to.exit || from.isFrozen || to.isFrozen) return;
    if (from.connections.has(id)) return;
    if (acceptor.service.clusterId !== dialler.service.clusterId) return;

    const greeting = ({ directory }: SimulatedHost, own: Member, peer: Member): Greeting => ({
      logId: directory?.logId ?? 0,
      statement: own.internals.handshakes.statementFor(peer.id),
    });
    const status = acceptor.internals.handshakes.onGreeting(
      dialler.id,
      greeting(from, dialler, acceptor),
    );
    const rejection = status === "removed" || status === "logReplaced" ? status : undefined;
    const response = { ...greeting(to, acceptor, dialler), rejection };
    const responseStatus = dialler.internals.handshakes.onGreeting(id, response);
    const isAccepted = (one: PeerStatus): boolean => one === "member" || one === "unknown";
    if (!isAccepted(responseStatus) || !isAccepted(status)) return;

    from.connections.set(id, { peer: to });
    to.connections.set(dialler.id, { peer: from });
    from.handle({ kind: "peerConnected", peer: id });
    to.handle({ kind: "peerConnected", peer: dialler.id });
  }

  /** As with real flags, an import gives the cluster and its members other IDs. */
  #initialDirectory(index: number, file: SnapshotFile | "etcd" | undefined): DataDirectory {
    const clusterId = file === "etcd" ? 20n : 10n;
    const idOf = (host: number): MemberId => MemberId(clusterId + BigInt(host));
    const all = this.#hosts.map(({ name }, host): MemberInfo => {
      return { id: idOf(host), name, peerUrls: [name], clientUrls: [], isLearner: false };
    });
    const members = all.filter((_, host) => !this.isGrown || host === index);
    const voters = members.map(({ id }) => id);
    const directory = this.#newDirectory({ clusterId, id: idOf(index), members }, voters);
    if (file === undefined) return directory;

    const rows = [restoredRow({ revision: 1, isProvisional: false }), fingerprintRow(file)];
    fillDirectory(directory, { rows });
    return { ...directory, isImported: file === "etcd" };
  }

  #newDirectory(
    identity: Pick<DataDirectory, "clusterId" | "id" | "members">,
    voters: readonly MemberId[],
  ): DataDirectory {
    return {
      ...identity,
      logId: 1 + this.#random.integer(2 ** 32),
      isImported: false,
      peerLogIds: new Map(),
      log: new MemoryLog({ membership: { voters, outgoing: [], learners: [] } }),
      backend: this.#newBackend(),
    };
  }

  #copyDirectory(directory: DataDirectory): DataDirectory {
    const { log, backend, peerLogIds } = directory;
    directory.log = log.afterCrash();
    const copy = {
      log: log.afterCrash(),
      backend: this.#newBackend(),
      peerLogIds: new Map(peerLogIds),
    };
    copy.backend.engine.adopt(cloneEngine(backend.engine));
    return { ...directory, ...copy };
  }

  #newBackend(): MemoryBackend {
    return new MemoryBackend({ defer: (run) => this.#queue.after(0, run) });
  }

  #put({ member, directory }: SimulatedHost, key: string): boolean {
    this.#keys.push(key);
    if (this.#etcd.runs(directory)) return this.#etcd.append([key]);
    return this.#call(member, ({ service }, end) =>
      service.propose(CommandKind.put, encodeKeyPut(key), {
        onOutcome: ({ kind }) => end(kind === "put"),
        onRejected: () => end(false),
      }),
    );
  }

  #read(member: Member): boolean {
    if (member.service.status().leader === 0n) return false;
    return this.#call(member, ({ service }, end) =>
      service.readIndex({ onReady: () => end(true), onRejected: () => end(false) }),
    );
  }

  #change(member: Member, request: ChangeRequest): boolean {
    return this.#call(member, ({ service }, end) =>
      service.changeMembership(request, {
        onResult: () => end(true),
        onRejected: () => end(false),
      }),
    );
  }

  /** @returns whether the request has succeeded within an election timeout. */
  #call(
    member: Member | undefined,
    request: (member: Member, end: (hasSucceeded: boolean) => void) => void,
  ): boolean {
    if (member === undefined) return false;

    let result: boolean | undefined;
    request(member, (hasSucceeded) => {
      result = hasSucceeded;
    });

    for (let us = 0; us < electionUs && result === undefined; us += pollUs) {
      this.#queue.runUntil(this.#queue.nowUs + pollUs);
    }
    return result === true;
  }

  #host(index: number): SimulatedHost {
    return this.#hosts[index] ?? this.#spare;
  }
}

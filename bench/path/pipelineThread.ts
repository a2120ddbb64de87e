// One member of the pipeline benchmark in its thread: raft, log, state machine and store as a
// member has them, and callers in the place of the listener.

import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { MemberId, noMember } from "../../src/base/brand.ts";
import { MemoryAccounts } from "../../src/base/memory/memoryAccounts.ts";
import type { MemoryBudget } from "../../src/base/memory/memoryBudget.ts";
import { silentLog } from "../../src/base/ports.ts";
import { Prng } from "../../src/base/prng.ts";
import { largeMessagesBytes } from "../../src/base/requestLimits.ts";
import { systemClock, systemRandom } from "../../src/base/system.ts";
import { bootMember } from "../../src/member/boot.ts";
import type { Member } from "../../src/member/member.ts";
import type { ProposalCompletion } from "../../src/member/service.ts";
import { defaultMemberSettings } from "../../src/member/settings.ts";
import { spaceRules } from "../../src/member/space/spaceRules.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { EventLoop } from "../../src/server/host/eventLoop.ts";
import { GarbageLimit } from "../../src/server/host/memory/garbageLimit.ts";
import { openStore } from "../../src/server/host/openStore.ts";
import { PeerNetwork } from "../../src/server/host/peerNetwork.ts";
import { recentLogBytesMax } from "../../src/server/settings.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import type { StoreBackend } from "../../src/storage/storeBackend.ts";
import { FsLogDisk } from "../../src/storage/wal/diskFs.ts";
import type { RaftLog } from "../../src/storage/wal/log.ts";
import { MemoryLog } from "../../src/storage/wal/memoryLog.ts";
import { openRaftLog } from "../../src/storage/wal/raftLog.ts";
import { newLatencies, recordMs } from "../load/histogram.ts";
import { KeyPicker, Template, templatePut } from "../load/scenarios/keys.ts";
import { TimelineRecorder } from "../load/timeline.ts";
import type { PipelineOptions } from "../options.ts";
import type { Measurement, RunLength } from "./measurement.ts";

export interface PipelineThreadData {
  readonly id: bigint;
  readonly ids: readonly bigint[];
  /** The data directory, or undefined for a member in memory. */
  readonly folder: string | undefined;
  /** The peer port of each member, for WebSockets on the loopback interface. */
  readonly ports: readonly number[] | undefined;
  readonly memory: MemoryBudget;
}

type PipelineLoad = RunLength &
  Pick<PipelineOptions, "clients" | "keySize" | "valSize" | "keySpace" | "seed">;

export type ToPipelineThread =
  | { readonly kind: "peer"; readonly peer: bigint; readonly port: MessagePort }
  | { readonly kind: "campaign" }
  | { readonly kind: "load"; readonly load: PipelineLoad }
  | { readonly kind: "stop" };

export type FromPipelineThread =
  | { readonly kind: "connected" | "leader" | "stopped" }
  | { readonly kind: "failed"; readonly reason: string }
  | { readonly kind: "done"; readonly measurement: Measurement };

const clusterId = 1n;
const host = "127.0.0.1";

class PipelineThread {
  readonly #post: (message: FromPipelineThread) => void;
  readonly #peers: PeerNetwork;
  readonly #loop: EventLoop;
  readonly #log: RaftLog;
  readonly #backend: StoreBackend;
  readonly #member: Member;
  /** Whether it has campaigned or seen a leader. Until then, no election timeout runs. */
  #hasBegun = false;

  constructor(data: PipelineThreadData, post: (message: FromPipelineThread) => void) {
    const { id, ids, folder, ports } = data;
    const settings = { ...defaultMemberSettings, memory: data.memory };
    const memory = new MemoryAccounts(settings.memory, largeMessagesBytes(settings.requests));
    const self = MemberId(id);
    const membership = { voters: ids.map(MemberId), outgoing: [], learners: [] };

    const disk = folder === undefined ? undefined : new FsLogDisk(join(folder, "log"));
    // A real member also does this when its peers are in other processes.
    if (ports !== undefined && ids.length > 1) disk?.runInBackground(silentLog);
    this.#post = post;
    this.#log = disk ? openLog(disk, self, membership) : new MemoryLog({ membership });
    this.#backend = openStore({
      directory: folder && join(folder, "store"),
      raftLog: this.#log,
      owner: { clusterId, memberId: self },
      log: silentLog,
    });

    this.#peers = new PeerNetwork(silentLog, undefined, () => memory.limits.storeBacklogBytes);
    if (ports !== undefined) this.#openSockets(data, ports).catch(this.#fail);

    const turn = (): void => this.#member.turn();
    this.#loop = new EventLoop({ turn, flush: new GarbageLimit(memory).check });
    this.#member = bootMember(
      { identity: { clusterId, id: self, incarnation: 1, members: [] }, settings },
      {
        clock: systemClock,
        random: systemRandom,
        log: silentLog,
        link: this.#peers.link,
        raftLog: this.#log,
        backend: this.#backend,
        memory,
        requestTurn: this.#loop.requestTurn,
        requestTurnIn: this.#loop.requestTurnIn,
        fail: this.#fail,
        onLeader: ({ leader, role }) => {
          this.#hasBegun ||= leader !== noMember;
          if (role === "leader") post({ kind: "leader" });
        },
      },
    );

    const unconnected = new Set(ids.filter((other) => other !== id));
    if (unconnected.size === 0) post({ kind: "connected" });
    this.#peers.link.onFrame = (from, bytes) => this.#member.handle({ kind: "frame", from, bytes });
    this.#peers.onEvent = (event) => {
      this.#member.handle(event);
      if (event.kind !== "peerConnected") return;

      const isNewPeer = unconnected.delete(event.peer);
      if (isNewPeer && unconnected.size === 0) post({ kind: "connected" });
    };

    this.#loop.startTicks(settings.timing.tickMs, () => {
      this.#peers.tick();
      if (this.#hasBegun) this.#member.handle({ kind: "tick" });
    });
  }

  onMessage(message: ToPipelineThread): void {
    switch (message.kind) {
      case "peer":
        this.#peers.attach(MemberId(message.peer), message.port);
        break;
      case "campaign":
        this.#hasBegun = true;
        this.#member.handle({ kind: "campaign" });
        break;
      case "load":
        new Callers(this.#member, message.load, (measurement) =>
          this.#post({ kind: "done", measurement }),
        ).start();
        break;
      case "stop":
        void this.#stop();
        break;
    }
  }

  /** Replaces the link at once, and dials when the port is bound. */
  async #openSockets({ id, ids }: PipelineThreadData, ports: readonly number[]): Promise<void> {
    this.#peers.open({
      self: { clusterId, id: MemberId(id) },
      electionTicks: defaultMemberSettings.timing.electionTicks,
      peerStatus: () => "member",
      acceptsRelayed: () => true,
      members: () => "",
    });

    const port = ports[ids.indexOf(id)] ?? 0;
    await this.#peers.listen({ listen: [{ host, port, isTls: false }], urls: [] });
    this.#peers.follow(
      ids.map((peer, at) => ({
        id: MemberId(peer),
        name: `m${peer}`,
        logId: 0,
        isLearner: false,
        clientUrls: [],
        peerUrls: [`http://${host}:${ports[at]}`],
      })),
    );
  }

  readonly #fail = ({ message }: Error): void => this.#post({ kind: "failed", reason: message });

  async #stop(): Promise<void> {
    this.#member.handle({ kind: "stop" });
    this.#loop.stop();
    this.#peers.close();
    this.#log.close();
    await this.#backend.close();
    this.#post({ kind: "stopped" });
    process.exit(0);
  }
}

function openLog(
  disk: FsLogDisk,
  memberId: MemberId,
  membership: Parameters<typeof openRaftLog>[0]["membership"],
): RaftLog {
  return openRaftLog({
    disk,
    clock: systemClock,
    log: silentLog,
    owner: { clusterId, memberId },
    salt: () => randomBytes(8).readBigUInt64LE(),
    defer: (run) => void setImmediate(run),
    segmentBytesMax: spaceRules.bytes.segment,
    sync: "auto",
    membership,
    mayCreate: true,
    mayRepair: false,
    recentBytesMax: recentLogBytesMax,
  });
}

/** A closed loop of callers: each proposes again as soon as it has its outcome. */
class Callers {
  readonly #member: Member;
  readonly #load: PipelineLoad;
  readonly #onDone: (measurement: Measurement) => void;
  readonly #template: Template;
  readonly #keys: KeyPicker;
  readonly #latencies = newLatencies();
  readonly #timeline = new TimelineRecorder();
  readonly #firstEntry: number;
  #startedMs = 0;
  #started = 0;
  #active: number;
  #rejected = 0;

  constructor(member: Member, load: PipelineLoad, onDone: (measurement: Measurement) => void) {
    this.#member = member;
    this.#load = load;
    this.#onDone = onDone;
    const put = encodePutRequest(new Writer(), templatePut(load));
    this.#template = new Template(put, load.keySize);
    this.#keys = new KeyPicker({ keySpace: load.keySpace, random: new Prng(load.seed) });
    this.#active = load.clients;
    this.#firstEntry = member.service.status().applied;
  }

  start(): void {
    this.#startedMs = performance.now();
    for (let i = 0; i < this.#load.clients; i++) this.#call(this.#createCaller());
  }

  #createCaller(): Caller {
    const caller: Caller = {
      startedMs: 0,
      onOutcome: () => {
        const nowMs = performance.now();
        const bucket = recordMs(this.#latencies, nowMs - caller.startedMs);
        this.#timeline.record(nowMs - this.#startedMs, bucket);
        this.#call(caller);
      },
      onRejected: () => {
        this.#rejected++;
        // A proposal can be rejected synchronously, so calling again at once would recurse.
        setImmediate(() => this.#call(caller));
      },
    };
    return caller;
  }

  #call(caller: Caller): void {
    const { total, durationMs } = this.#load;
    caller.startedMs = performance.now();
    if (this.#started >= total || caller.startedMs - this.#startedMs >= durationMs) {
      this.#active--;
      if (this.#active === 0) this.#end();
      return;
    }

    this.#started++;
    this.#member.service.propose(CommandKind.put, this.#template.fill(this.#keys), caller);
  }

  #end(): void {
    const done = this.#latencies.count;
    const elapsedMs = performance.now() - this.#startedMs;
    this.#onDone({
      done,
      elapsedMs,
      errors: this.#rejected > 0 ? { refused: this.#rejected } : {},
      latencies: this.#latencies,
      timeline: this.#timeline.end(elapsedMs),
      opsPerEntry: done / (this.#member.service.status().applied - this.#firstEntry),
    });
  }
}

interface Caller extends ProposalCompletion {
  startedMs: number;
}

if (parentPort !== null) {
  const port = parentPort;
  const thread = new PipelineThread(workerData as PipelineThreadData, (m) => port.postMessage(m));
  port.on("message", (message: ToPipelineThread) => thread.onMessage(message));
}

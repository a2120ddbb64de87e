// Automatic maintenance: history compaction, quota enforcement and corruption checks.

import { MemberId } from "../base/brand.ts";
import type { EtcdError } from "../base/errors.ts";
import { encodeCompactionRequest } from "../protocol/proto/encodeRequests.ts";
import { AlarmAction, AlarmKind, encodeAlarmRequest } from "../protocol/proto/maintenanceCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import type { RaftNode } from "../raft/node.ts";
import type { Applier } from "../state/apply/applier.ts";
import { CommandKind } from "../state/apply/command.ts";
import type { MemberConfig, MemberPorts } from "./memberParts.ts";
import type { MemberInfo } from "./membership/memberInfo.ts";
import type { HashCompletion, ProposalCompletion } from "./service.ts";
import { type AutoCompaction, AutoCompactor } from "./store/autoCompactor.ts";
import { DataChecks, noDataChecks } from "./store/dataChecks.ts";
import { noQuota, Quota } from "./store/quota.ts";

export interface AutoMaintenanceParts {
  readonly raft: RaftNode;
  /** The present one; a snapshot replaces it. */
  readonly applier: () => Applier;
  readonly members: () => readonly MemberInfo[];
  /** Proposes a command of the member itself, which needs no user. */
  readonly propose: (kind: CommandKind, body: Uint8Array, completion: ProposalCompletion) => void;
  readonly hash: (revision: number, completion: HashCompletion) => void;
}

export class AutoMaintenance {
  readonly #config: MemberConfig;
  readonly #ports: MemberPorts;
  readonly #parts: AutoMaintenanceParts;
  readonly compactor: AutoCompactor | undefined;
  readonly quota: Quota;
  readonly checks: DataChecks;

  constructor(config: MemberConfig, ports: MemberPorts, parts: AutoMaintenanceParts) {
    this.#config = config;
    this.#ports = ports;
    this.#parts = parts;
    this.compactor = config.autoCompaction && this.#newAutoCompactor(config.autoCompaction);
    this.quota = this.#newQuota();
    this.checks = this.#newDataChecks();
  }

  tick(): void {
    this.compactor?.tick();
    this.quota.tick();
    this.checks.tick();
  }

  #newAutoCompactor(wanted: AutoCompaction): AutoCompactor {
    const { clock, log } = this.#ports;
    return new AutoCompactor(wanted, {
      clock,
      log,
      revision: () => this.#parts.applier().revision,
      isLeader: () => this.#parts.raft.role === "leader",
      compact: (revision, done) => {
        const body = encodeCompactionRequest(new Writer(), { revision, physical: false });
        this.#proposeItself(CommandKind.compact, body, done);
      },
    });
  }

  #newQuota(): Quota {
    const { home, clock, log } = this.#ports;
    const kind = AlarmKind.noSpace;
    return new Quota(this.#config.quota ?? noQuota, {
      self: this.#config.id,
      clock,
      log,
      storeBytes: () => home.engine.size().inUseBytes,
      unflushedBytes: () => this.#parts.applier().unflushedBytes,
      raised: () =>
        this.#parts
          .applier()
          .alarms.list(kind)
          .map(({ memberId }) => MemberId(memberId)),
      isLeftBehind: (member) =>
        this.#parts.raft.role === "leader" && this.#parts.applier().members.isRemoved(member),
      setAlarm: ({ member, isOn }, done) => this.#setAlarm({ member, kind, isOn }, done),
    });
  }

  #newDataChecks(): DataChecks {
    const { clock, log, link, fail } = this.#ports;
    return new DataChecks(this.#config.dataChecks ?? noDataChecks, {
      clock,
      log,
      self: this.#config.id,
      peers: () => this.#parts.members().flatMap(({ id }) => (id === this.#config.id ? [] : [id])),
      isConnected: (peer) => link.connected(peer),
      isLeader: () => this.#parts.raft.role === "leader",
      compactedRevision: () => this.#parts.applier().store.compactedRevision,
      hash: (revision, completion) => this.#parts.hash(revision, completion),
      send: (to, frame) => link.send(to, frame),
      raise: (member, done) =>
        this.#setAlarm({ member, kind: AlarmKind.corrupt, isOn: true }, done),
      fail,
    });
  }

  #setAlarm(
    { member, kind, isOn }: { member: MemberId; kind: number; isOn: boolean },
    done: (error: EtcdError | undefined) => void,
  ): void {
    const action = isOn ? AlarmAction.activate : AlarmAction.deactivate;
    const body = encodeAlarmRequest(new Writer(), { action, memberId: member, alarm: kind });
    this.#proposeItself(CommandKind.alarm, body, done);
  }

  /**
   * @param done called once.
   */
  #proposeItself(
    kind: CommandKind,
    body: Uint8Array,
    done: (error: EtcdError | undefined) => void,
  ): void {
    this.#parts.propose(kind, body, {
      onOutcome: (outcome) => done(outcome.kind === "refused" ? outcome.error : undefined),
      onRefused: done,
    });
  }
}

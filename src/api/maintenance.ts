// The Maintenance service: status, hashes, alarms, defragmentation, downloads and downgrades.

import { assert } from "../base/assert.ts";
import { MemberId, noMember } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import {
  type EtcdError,
  errDowngradeAction,
  errDowngradeTarget,
  errDowngradeVersionFormat,
  errNoDowngrade,
  errNoLeader,
  errUnknownAlarm,
  reasonAtDiskReserve,
  reasonDiskShort,
  reasonIndexFull,
} from "../base/errors.ts";
import { type EtcdVersion, storageVersion } from "../base/etcdVersion.ts";
import type { KeySpaceHash, MemberService, MemberStatus } from "../member/service.ts";
import {
  AlarmAction,
  AlarmKind,
  type AlarmReply,
  DowngradeAction,
  type DowngradeRequest,
  decodeAlarmRequest,
  decodeDowngradeRequest,
  decodeEmptyRequest,
  decodeHashKvRequest,
  decodeMoveLeaderRequest,
  encodeAlarmResponse,
  encodeDowngradeResponse,
  encodeHashKvResponse,
  encodeStatusResponse,
  type HashKvReply,
  isKnownAlarm,
} from "../protocol/proto/maintenanceCodec.ts";
import type { Writer } from "../protocol/proto/writer.ts";
import { repairText } from "../protocol/repairText.ts";
import { CommandKind } from "../state/apply/command.ts";
import type { StreamMethod, UnaryCall } from "./call.ts";
import { unaryMethod, whenCurrent } from "./handlers.ts";
import type { Headers } from "./header.ts";
import { Service } from "./service.ts";
import { SnapshotCall } from "./snapshot.ts";

interface DowngradeRules {
  /** The only allowed target, which is the previous minor version. */
  readonly target: string;
  /** The cluster's version in a response. */
  readonly clusterVersion: string;
  /** Whether a request to cancel succeeds although there is no downgrade. */
  readonly isCancelIdempotent: boolean;
}

/** How each release of etcd responds to Downgrade. */
const downgradeRules: Readonly<Record<EtcdVersion, DowngradeRules>> = {
  "3.7.4": { target: "3.6.0", clusterVersion: "3.7", isCancelIdempotent: true },
  "3.5.30": { target: "3.4.0", clusterVersion: "3.5.0", isCancelIdempotent: false },
};

export class MaintenanceService extends Service {
  readonly #version: EtcdVersion;

  constructor(member: MemberService, headers: Headers, writer: Writer, version: EtcdVersion) {
    super(member, headers, writer);
    this.#version = version;
  }

  /** Responds from the local state, even without a leader. */
  readonly status = unaryMethod(decodeEmptyRequest, (call) => {
    // A client that asks for the size often compares it with a later one.
    this.member.keepStoreCurrent();
    const status = this.member.status();
    const target = this.member.downgradeTarget();
    const response = {
      version: this.#version,
      dbSizeBytes: status.dbSizeBytes,
      leader: status.leader,
      raftIndex: status.commit,
      raftTerm: status.term,
      raftAppliedIndex: status.applied,
      errors: [...listStatusErrors(status), ...this.member.alarms().map(formatAlarm)],
      dbSizeInUseBytes: status.dbSizeInUseBytes,
      isLearner: status.isLearner,
      storageVersion,
      dbQuotaBytes: status.dbQuotaBytes,
      downgradeTarget: target && parseTarget(target),
      historyId: status.historyId,
    };
    call.respond(encodeStatusResponse(this.writer, this.headers.current(), response));
  });

  /** Unlike in etcd, a query does not enter the log, so it works on a full disk. */
  readonly alarm = unaryMethod(decodeAlarmRequest, (call, request, message) => {
    if (!isKnownAlarm(request)) return call.fail(errUnknownAlarm);
    if (request.action === AlarmAction.get) return this.#listAlarms(call, request.alarm);

    this.member.propose(CommandKind.alarm, message, {
      onOutcome: (outcome) => {
        if (outcome.kind === "rejected") return call.fail(outcome.error);
        assert(outcome.kind === "alarm", "outcome does not match the command");
        const header = this.headers.at(outcome.revision);
        call.respond(encodeAlarmResponse(this.writer, header, outcome.alarms));
      },
      onRejected: (error) => call.fail(error),
    });
  });

  /** Works only on the leader. As in etcd, the response is empty and has no header. */
  readonly moveLeader = unaryMethod(decodeMoveLeaderRequest, (call, target) => {
    this.member.transferLeadership(MemberId(target), {
      onResult: () => call.respond(emptyBytes),
      onRejected: (error: EtcdError) => call.fail(error),
    });
  });

  /** Affects only this member. As in etcd, the response is empty and has no header. */
  readonly defragment = unaryMethod(decodeEmptyRequest, (call) => {
    this.member.defragment({
      onResult: () => call.respond(emptyBytes),
      onRejected: (error: EtcdError) => call.fail(error),
    });
  });

  readonly hashKv = unaryMethod(decodeHashKvRequest, (call, request) => {
    // As in etcd, a negative revision means the current one.
    this.#hash(call, Math.max(0, request.revision), (result) => result);
  });

  /** Hashes all keys and their history. etcd hashes its database file, which differs by member. */
  readonly hash = unaryMethod(decodeEmptyRequest, (call) => {
    this.#hash(call, 0, ({ hash }) => ({ hash, compactRevision: 0, hashRevision: 0 }));
  });

  /** Responds from the local state, even without a leader or on a learner. */
  readonly snapshot: StreamMethod = (call) =>
    new SnapshotCall(this.member.downloads, call, this.writer);

  /**
   * Queries for downgrades also enter the log, so the response reflects that position of the log.
   */
  readonly downgrade = unaryMethod(decodeDowngradeRequest, (call, request, message) => {
    const { target, clusterVersion, isCancelIdempotent } = downgradeRules[this.#version];
    const rejection = checkDowngrade(request, target);
    if (rejection !== undefined) return call.fail(rejection);

    this.member.propose(CommandKind.downgrade, message, {
      onOutcome: (outcome) => {
        if (outcome.kind === "rejected") {
          const isTolerated = isCancelIdempotent && outcome.error === errNoDowngrade;
          if (!isTolerated) return call.fail(outcome.error);
        }

        const header = this.headers.at(this.member.state.revision);
        call.respond(encodeDowngradeResponse(this.writer, header, clusterVersion));
      },
      onRejected: (error) => call.fail(error),
    });
  });

  #listAlarms(call: UnaryCall, kind: number): void {
    const member = this.member;
    const respond = (): void => {
      const rejection = member.access.rejection ?? member.access.anyUser();
      const alarms = member.alarms().filter((one) => kind === AlarmKind.none || one.kind === kind);
      if (rejection !== undefined) call.fail(rejection);
      else call.respond(encodeAlarmResponse(this.writer, this.headers.current(), alarms));
    };

    // A member with a full disk may be unable to catch up, so it responds from its own state.
    const { isDiskFull, isRepairing } = member.status();
    if (isDiskFull && !isRepairing) respond();
    else whenCurrent(member, call, respond);
  }

  #hash(
    call: UnaryCall,
    revision: number,
    buildResponse: (result: KeySpaceHash) => HashKvReply,
  ): void {
    this.member.hashKv(revision, {
      onResult: (result: KeySpaceHash) => {
        const header = this.headers.at(result.revision);
        call.respond(encodeHashKvResponse(this.writer, header, buildResponse(result)));
      },
      onRejected: (error: EtcdError) => call.fail(error),
    });
  }
}

function checkDowngrade(
  { action, version }: DowngradeRequest,
  allowedTarget: string,
): EtcdError | undefined {
  if (action === DowngradeAction.cancel) return undefined;
  if (action !== DowngradeAction.validate && action !== DowngradeAction.enable) {
    return errDowngradeAction;
  }

  const target = parseTarget(version);
  if (target === undefined) return errDowngradeVersionFormat;
  return target === allowedTarget ? undefined : errDowngradeTarget;
}

/** @returns a version such as "3.6.0"; undefined if the text is not a version. */
function parseTarget(text: string): string | undefined {
  const [, major, minor] = versionPattern.exec(text) ?? [];
  return major === undefined ? undefined : `${Number(major)}.${Number(minor)}.0`;
}

/** Matches major and minor version; the rest is ignored. */
const versionPattern = /^(\d+)\.(\d+)(?:\.\d+(?:[-+].*)?)?$/;

/** Formats an alarm as protobuf's text format does, including the trailing space. */
function formatAlarm({ memberId, kind }: AlarmReply): string {
  const member = memberId === 0n ? "" : `memberID:${memberId} `;
  return `${member}alarm:${kind === AlarmKind.corrupt ? "CORRUPT" : "NOSPACE"} `;
}

function listStatusErrors({
  leader,
  isRepairing,
  hasLostStore,
  isOutOfMemory,
  isDiskShort,
  isAtDiskReserve,
  isolationReason,
}: MemberStatus): readonly string[] {
  const errors = leader === noMember ? [errNoLeader.message] : [];
  if (isolationReason !== undefined) errors.push(isolationReason);
  if (isOutOfMemory) errors.push(reasonIndexFull);
  if (isDiskShort) errors.push(reasonDiskShort);
  if (isAtDiskReserve) errors.push(reasonAtDiskReserve);
  if (isRepairing) errors.push(repairText(hasLostStore ? "store" : "log"));
  return errors;
}

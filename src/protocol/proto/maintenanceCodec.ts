// Messages of the Maintenance service. The log contains alarm and downgrade requests.
import {
  bool,
  bytes,
  decodeAs,
  enumeration,
  id,
  integer,
  mapped,
  message,
  repeated,
  response,
  singleResponse,
  string,
  strings,
  type ValueOf,
} from "./schema.ts";
import type { Writer } from "./writer.ts";

export const AlarmAction = { get: 0, activate: 1, deactivate: 2 } as const;
export const AlarmKind = { none: 0, noSpace: 1, corrupt: 2 } as const;
export const DowngradeAction = { validate: 0, enable: 1, cancel: 2 } as const;

/** Validates a request that has no fields. */
export const decodeEmptyRequest = decodeAs(message({}), () => undefined);

const alarmRequest = message({ action: enumeration, memberId: id, alarm: enumeration });
export type AlarmRequest = ValueOf<typeof alarmRequest>;
export const { decode: decodeAlarmRequest, encode: encodeAlarmRequest } = alarmRequest;
export const isKnownAlarm = ({ action, alarm }: AlarmRequest): boolean =>
  Object.values<number>(AlarmAction).includes(action) &&
  Object.values<number>(AlarmKind).includes(alarm);

const alarmMember = message({ memberId: id, kind: enumeration });
export type AlarmReply = ValueOf<typeof alarmMember>;
export const { decode: decodeAlarmResponse, encode: encodeAlarmResponse } = singleResponse(
  repeated(alarmMember),
);

const moveLeader = message({ target: id });
export const encodeMoveLeaderRequest = moveLeader.encode;
export const decodeMoveLeaderRequest = decodeAs(moveLeader, ({ target }) => target);

const downgradeRequest = message({ action: enumeration, version: string });
export type DowngradeRequest = ValueOf<typeof downgradeRequest>;
export const decodeDowngradeRequest = downgradeRequest.decode;
export const encodeDowngradeResponse = singleResponse(string).encode;

export const { decode: decodeHashKvRequest, encode: encodeHashKvRequest } = message({
  revision: integer,
});
/** `compactRevision` is -1 if the store was never compacted. */
const hashKv = response({ hash: integer, compactRevision: integer, hashRevision: integer });
export type HashKvReply = Parameters<typeof hashKv.encode>[2];
export const { decode: decodeHashKvResponse, encode: encodeHashKvResponse } = hashKv;

export const { decode: decodeStatusResponse, encode: encodeStatusResponse } = response(
  {
    version: string,
    dbSizeBytes: integer,
    leader: id,
    raftIndex: integer,
    raftTerm: integer,
    raftAppliedIndex: integer,
    errors: strings,
    dbSizeInUseBytes: integer,
    isLearner: bool,
    storageVersion: string,
    dbQuotaBytes: integer,
    downgradeTarget: mapped(
      message({ enabled: bool, target: string }),
      ({ enabled, target }) => (enabled ? target : undefined),
      (target) => ({ enabled: target !== undefined, target: target ?? "" }),
    ),
    historyId: mapped(
      string,
      (text) => text || undefined,
      (text) => text ?? "",
    ),
  },
  { historyId: 1_000 },
);

const snapshot = response({ remainingBytes: integer, blob: bytes, version: string });
type SnapshotPart = Parameters<typeof snapshot.encode>[2];
export const decodeSnapshotResponse = snapshot.decode;
export const encodeSnapshotResponse = (writer: Writer, part: SnapshotPart): Uint8Array =>
  snapshot.encode(writer, undefined, part);

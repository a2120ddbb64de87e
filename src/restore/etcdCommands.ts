// Turns a request in the log of an etcd (etcdserverpb.InternalRaftRequest) into the command with
// the same effect. The request has a header with its caller, and one field with the client's
// message.
import { createHash } from "node:crypto";
import { encodeBase64, hashSync } from "bcryptjs";
import { LogIndex, MemberId, Term } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import {
  decodePasswordRequest,
  decodeUserAddRequest,
  encodePairRequest,
  encodeUserAddRequest,
} from "../protocol/proto/authCodec.ts";
import { decodeLeaseGrantRequest, encodeLeaseGrantRequest } from "../protocol/proto/leaseCodec.ts";
import { Malformed, Reader } from "../protocol/proto/reader.ts";
import {
  integer,
  leaseId,
  message as messageType,
  repeated,
  string,
} from "../protocol/proto/schema.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { type Entry, EntryKind } from "../raft/types.ts";
import { AuthenticatedCommandWriter } from "../state/apply/authenticatedCommand.ts";
import { BatchBuilder, CommandKind } from "../state/apply/command.ts";
import { encodeCheckpoints } from "../state/apply/leaseCommands.ts";
import { internalCaller } from "../state/auth/access.ts";
import type { Caller } from "../state/auth/caller.ts";
import { AuthAction, encodeAuthChange } from "../state/auth/changes.ts";
import type { Checkpoint } from "../state/lease/checkpoint.ts";
import type { EtcdEntry } from "./etcdLog.ts";
import { SnapshotFileError } from "./snapshotFile.ts";

export interface EtcdCommand {
  readonly kind: CommandKind;
  readonly body: Uint8Array;
  readonly caller: Caller;
}

const Field = { id: 1, version2: 2, leaseCheckpoint: 11, header: 100 } as const;

const kindByField: ReadonlyMap<number, CommandKind> = new Map([
  [4, CommandKind.put],
  [5, CommandKind.deleteRange],
  [6, CommandKind.txn],
  [7, CommandKind.compact],
  [8, CommandKind.leaseGrant],
  [9, CommandKind.leaseRevoke],
  [10, CommandKind.alarm],
]);

const actionByField: ReadonlyMap<number, AuthAction> = new Map([
  [1000, AuthAction.enable],
  [1011, AuthAction.disable],
  [1100, AuthAction.userAdd],
  [1101, AuthAction.userDelete],
  [1103, AuthAction.userPassword],
  [1104, AuthAction.userGrant],
  [1105, AuthAction.userRevoke],
  [1200, AuthAction.roleAdd],
  [1201, AuthAction.roleDelete],
  [1203, AuthAction.roleGrant],
  [1204, AuthAction.roleRevoke],
]);

const fieldsWithoutEffect: ReadonlySet<number> = new Set([
  // Reads of keys, of the status of authentication, and of users and roles.
  3, 1013, 1102, 1106, 1107, 1202,
  // A login. Its token exists only in etcd's memory.
  1012,
  // The version and the downgrade of etcd, and the request with which it tests a downgrade.
  1300, 1302, 9900,
  // The name and client URLs of a member, which etcdAttributes.ts reads.
  1301,
]);

/** etcd checks the permission for these before they enter the log, if at all. */
const uncheckedKinds: ReadonlySet<CommandKind> = new Set([
  CommandKind.compact,
  CommandKind.leaseGrant,
  CommandKind.alarm,
]);

/** These are etcd's defaults, since its log does not say which values it ran with. */
const bcryptCost = 10;
const defaultLeaseTtlSecMin = 2;
const saltBytes = 16;

/** No member has this ID, since IDs are hashes or random. */
const origin = MemberId(1n);

interface Translation {
  /** Index of the last entry that the database contains. Those up to it get no command. */
  readonly stored?: number;
  readonly leaseTtlSecMin?: number | undefined;
}

/**
 * Members must get the same bytes for an entry in their logs, because they compare its checksum.
 *
 * @throws {SnapshotFileError}
 */
export function translateEtcdEntry(
  entry: EtcdEntry,
  { stored = 0, leaseTtlSecMin }: Translation = {},
): Entry {
  const { index, term } = entry;
  const command = index > stored ? translateEtcdRequest(entry, leaseTtlSecMin) : undefined;
  const batch = new BatchBuilder(64);
  if (command !== undefined) {
    const writer = new AuthenticatedCommandWriter(command.caller);
    batch.add(CommandKind.authenticated, writer.write(command.kind, command.body, 0));
  }

  const data = batch.finish({ member: origin, incarnation: 1, sequence: index });
  return { kind: EntryKind.normal, index: LogIndex(index), term: Term(term), data };
}

/**
 * @returns undefined if the request changes nothing that a new cluster takes over.
 * @throws {SnapshotFileError} for a request that is unknown: it may be a write.
 */
export function translateEtcdRequest(
  { index, term, request }: EtcdEntry,
  leaseTtlSecMin = defaultLeaseTtlSecMin,
): EtcdCommand | undefined {
  const reader = new Reader(request);
  let field = 0;
  let message = emptyBytes;
  let header = emptyBytes;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const number = tag >>> 3;
    // A request of version 2 may also stand alone. Its own field 2 then comes before all others.
    if (number === Field.version2) return undefined;
    if (number === Field.id) {
      reader.skip(tag, 0);
    } else if (number === Field.header) {
      header = reader.bytes();
    } else {
      field = number;
      message = reader.bytes();
    }
  }
  wellFormed(reader.fault);
  if (request.length === 0 || fieldsWithoutEffect.has(field)) return undefined;

  if (field === Field.leaseCheckpoint) {
    // etcd applies a checkpoint without conditions, so this one has those that always hold.
    const checkpoints = decodeEtcdCheckpoints(message);
    const body = encodeCheckpoints({ term: Term(term), seen: LogIndex(index), checkpoints });
    return { kind: CommandKind.leaseCheckpoint, body, caller: internalCaller };
  }

  const action = actionByField.get(field);
  if (action !== undefined) {
    const body = encodeAuthChange(action, withPasswordHash(action, message, header));
    return { kind: CommandKind.auth, body, caller: decodeCaller(header) };
  }

  const kind = kindByField.get(field);
  if (kind === undefined) {
    throw new SnapshotFileError(`its log has a request of unknown kind ${field}: use a snapshot`);
  }
  const body = kind === CommandKind.leaseGrant ? withMinimumTtl(message, leaseTtlSecMin) : message;
  return { kind, body, caller: uncheckedKinds.has(kind) ? internalCaller : decodeCaller(header) };
}

const requestHeader = messageType({ requestId: integer, user: string, authRevision: integer });

function decodeCaller(header: Uint8Array): Caller {
  const { user, authRevision } = wellFormed(requestHeader.decode(header));
  return { user, authRevision };
}

/** The request repeats field 1 { lease ID 1, remaining seconds 2 }. A renewal logs 0 seconds. */
function decodeEtcdCheckpoints(message: Uint8Array): readonly Checkpoint[] {
  const { checkpoints } = wellFormed(etcdCheckpoints.decode(message));
  return checkpoints.map(({ id, remainingSec }) => ({
    id,
    remainingSec: Math.max(0, remainingSec),
  }));
}

const etcdCheckpoint = messageType({ id: leaseId, remainingSec: integer });
const etcdCheckpoints = messageType({ checkpoints: repeated(etcdCheckpoint) });

function withMinimumTtl(message: Uint8Array, leaseTtlSecMin: number): Uint8Array {
  const { id, ttlSec } = wellFormed(decodeLeaseGrantRequest(message));
  return encodeLeaseGrantRequest(new Writer(), { id, ttlSec: Math.max(ttlSec, leaseTtlSecMin) });
}

function withPasswordHash(action: AuthAction, message: Uint8Array, header: Uint8Array): Uint8Array {
  if (action === AuthAction.userAdd) {
    const user = wellFormed(decodeUserAddRequest(message));
    const passwordHash = user.hasNoPassword ? "" : derivePasswordHash(user, header);
    return encodeUserAddRequest(new Writer(), { ...user, password: "", passwordHash });
  }

  if (action !== AuthAction.userPassword) return message;
  const change = wellFormed(decodePasswordRequest(message));
  return encodePairRequest(new Writer(), [change.name, derivePasswordHash(change, header)]);
}

/**
 * etcd 3.4 logs the password itself; later releases log its hash in base64.
 * @param header provides the salt, since it has the unique ID of the request.
 */
function derivePasswordHash(
  logged: { readonly password: string; readonly passwordHash: string },
  header: Uint8Array,
): string {
  const { password, passwordHash } = logged;
  if (passwordHash !== "" || password === "") {
    return Buffer.from(passwordHash, "base64").toString("latin1");
  }

  const salt = encodeBase64(createHash("sha256").update(header).digest(), saltBytes);
  return hashSync(password, `$2b$${bcryptCost}$${salt}`);
}

function wellFormed<T>(decoded: T | Malformed): T {
  if (decoded instanceof Malformed) {
    throw new SnapshotFileError(`its log has a malformed request: ${decoded.reason}`);
  }
  return decoded;
}

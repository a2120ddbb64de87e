// Codec of etcdserverpb.Auth and authpb, written by hand for the reason given in clusterCodec.ts.
// The store and etcd's files contain users and roles as authpb messages. Answers without their own
// fields consist of a header (see encodeCompactionResponse). All encoders return a view into the
// writer.
import { copyBytes, emptyBytes, utf8Text } from "../../base/bytes.ts";
import type {
  GrantRequest,
  KeySpan,
  Permission,
  RevokeRequest,
  Role,
  User,
  UserAddRequest,
} from "./auth.ts";
import { writeHeader } from "./encodeResponses.ts";
import { type Malformed, Reader } from "./reader.ts";
import type { AnswerHeader } from "./responses.ts";
import type { Writer } from "./writer.ts";

export interface AuthStatusAnswer {
  readonly enabled: boolean;
  readonly authRevision: number;
}

/** Decodes a request that only names a user or role. */
export function decodeNameRequest(bytes: Uint8Array): string | Malformed {
  const reader = new Reader(bytes);
  let name = "";
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) name = reader.string();
    else reader.skip(tag, 1);
  }
  return reader.fault ?? name;
}

/** Decodes a request with two texts: user and role, or user and password. */
export function decodePairRequest(bytes: Uint8Array): readonly [string, string] | Malformed {
  const reader = new Reader(bytes);
  let [first, second] = ["", ""];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) first = reader.string();
    else if (tag === 0x12) second = reader.string();
    else reader.skip(tag, 2);
  }
  return reader.fault ?? [first, second];
}

export function encodePairRequest(
  writer: Writer,
  [first, second]: readonly [string, string],
): Uint8Array {
  writer.string(0x12, second);
  writer.string(0x0a, first);
  return writer.finish();
}

export function decodeUserAddRequest(bytes: Uint8Array): UserAddRequest | Malformed {
  const reader = new Reader(bytes);
  let [name, password, passwordHash] = ["", "", ""];
  let hasNoPassword = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) name = reader.string();
    else if (tag === 0x12) password = reader.string();
    else if (tag === 0x1a) hasNoPassword = readOptions(reader);
    else if (tag === 0x22) passwordHash = reader.string();
    else reader.skip(tag, 4);
  }
  return reader.fault ?? { name, password, passwordHash, hasNoPassword };
}

export function encodeUserAddRequest(writer: Writer, request: UserAddRequest): Uint8Array {
  writer.string(0x22, request.passwordHash);
  writeOptions(writer, 0x1a, request.hasNoPassword);
  writer.string(0x12, request.password);
  writer.string(0x0a, request.name);
  return writer.finish();
}

export function decodePasswordRequest(
  bytes: Uint8Array,
): Omit<UserAddRequest, "hasNoPassword"> | Malformed {
  const reader = new Reader(bytes);
  let [name, password, passwordHash] = ["", "", ""];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) name = reader.string();
    else if (tag === 0x12) password = reader.string();
    else if (tag === 0x1a) passwordHash = reader.string();
    else reader.skip(tag, 3);
  }
  return reader.fault ?? { name, password, passwordHash };
}

export function decodeGrantRequest(bytes: Uint8Array): GrantRequest | Malformed {
  const reader = new Reader(bytes);
  let role = "";
  let permission: Permission | undefined;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) role = reader.string();
    else if (tag === 0x12) permission = readPermission(reader);
    else reader.skip(tag, 2);
  }
  return reader.fault ?? { role, permission };
}

export function decodeRevokeRequest(bytes: Uint8Array): RevokeRequest | Malformed {
  const reader = new Reader(bytes);
  let role = "";
  let [key, rangeEnd] = [emptyBytes, emptyBytes];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) role = reader.string();
    else if (tag === 0x12) key = reader.bytes();
    else if (tag === 0x1a) rangeEnd = reader.bytes();
    else reader.skip(tag, 3);
  }
  return reader.fault ?? { role, key, rangeEnd };
}

export function encodeAuthStatusResponse(
  writer: Writer,
  header: AnswerHeader,
  answer: AuthStatusAnswer,
): Uint8Array {
  writer.integer(0x18, answer.authRevision);
  writer.bool(0x10, answer.enabled);
  writeHeader(writer, header);
  return writer.finish();
}

/**
 * Answer with a list of names: the token of an Authenticate, the roles of a user, or all roles or
 * users.
 */
export function encodeNamesResponse(
  writer: Writer,
  header: AnswerHeader,
  names: readonly string[],
): Uint8Array {
  writer.strings(0x12, names);
  writeHeader(writer, header);
  return writer.finish();
}

/** Returns the token from the answer to Authenticate. */
export function decodeToken(bytes: Uint8Array): string | Malformed {
  const reader = new Reader(bytes);
  let token = "";
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x12) token = reader.string();
    else reader.skip(tag, 0);
  }
  return reader.fault ?? token;
}

export function encodeRoleGetResponse(
  writer: Writer,
  header: AnswerHeader,
  permissions: readonly Permission[],
): Uint8Array {
  writePermissions(writer, permissions);
  writeHeader(writer, header);
  return writer.finish();
}

/** authpb.User */
export function encodeUser(writer: Writer, user: User): Uint8Array {
  writeOptions(writer, 0x22, user.hasNoPassword);
  writer.strings(0x1a, user.roles);
  writer.string(0x12, user.passwordHash);
  writer.string(0x0a, user.name);
  return writer.finish();
}

export function decodeUser(bytes: Uint8Array): User | Malformed {
  const reader = new Reader(bytes);
  const roles: string[] = [];
  let [name, passwordHash] = ["", ""];
  let hasNoPassword = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) name = utf8Text(reader.bytes());
    else if (tag === 0x12) passwordHash = utf8Text(reader.bytes());
    else if (tag === 0x1a) roles.push(reader.string());
    else if (tag === 0x22) hasNoPassword = readOptions(reader);
    else reader.skip(tag, 4);
  }
  return reader.fault ?? { name, passwordHash, roles, hasNoPassword };
}

/** authpb.Role */
export function encodeRole(writer: Writer, role: Role): Uint8Array {
  writePermissions(writer, role.permissions);
  writer.string(0x0a, role.name);
  return writer.finish();
}

export function decodeRole(bytes: Uint8Array): Role | Malformed {
  const reader = new Reader(bytes);
  const permissions: Permission[] = [];
  let name = "";
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) name = utf8Text(reader.bytes());
    else if (tag === 0x12) permissions.push(readPermission(reader));
    else reader.skip(tag, 2);
  }
  return reader.fault ?? { name, permissions };
}

function readOptions(reader: Reader): boolean {
  const outer = reader.enter();
  let hasNoPassword = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) hasNoPassword = reader.bool();
    else reader.skip(tag, 1);
  }
  reader.leave(outer);
  return hasNoPassword;
}

function writeOptions(writer: Writer, tag: number, hasNoPassword: boolean): void {
  if (!hasNoPassword) return;
  const mark = writer.mark();
  writer.bool(0x08, true);
  writer.message(tag, mark);
}

/** Copies the permission, which outlives the request. */
function readPermission(reader: Reader): Permission {
  const outer = reader.enter();
  let kind = 0;
  let { key, rangeEnd }: KeySpan = { key: emptyBytes, rangeEnd: emptyBytes };
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) kind = reader.int32();
    else if (tag === 0x12) key = copyBytes(reader.bytes());
    else if (tag === 0x1a) rangeEnd = copyBytes(reader.bytes());
    else reader.skip(tag, 3);
  }
  reader.leave(outer);
  return { kind, key, rangeEnd };
}

function writePermissions(writer: Writer, permissions: readonly Permission[]): void {
  for (const { kind, key, rangeEnd } of permissions.toReversed()) {
    const mark = writer.mark();
    writer.bytes(0x1a, rangeEnd);
    writer.bytes(0x12, key);
    writer.integer(0x08, kind);
    writer.message(0x12, mark);
  }
}

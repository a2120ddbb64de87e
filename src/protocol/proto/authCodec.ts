// Messages of the Auth service. The log and the store contain them, so their bytes must not change.
import type {
  GrantRequest,
  Permission,
  RevokeRequest,
  Role,
  User,
  UserAddRequest,
} from "./auth.ts";
import {
  bool,
  bytesAsText,
  decodeAs,
  enumeration,
  integer,
  mapped,
  message,
  optional,
  ownedBytes,
  repeated,
  response,
  singleResponse,
  string,
  strings,
} from "./schema.ts";
import type { Writer } from "./writer.ts";

const permission = message<Permission>({
  kind: enumeration,
  key: ownedBytes,
  rangeEnd: ownedBytes,
});
/** UserAddOptions, which is omitted for a user with a password. */
const hasNoPassword = mapped(
  optional(message({ isSet: bool })),
  (options) => options?.isSet ?? false,
  (isSet) => (isSet ? { isSet } : undefined),
);

const user = message<User>({
  name: bytesAsText,
  passwordHash: bytesAsText,
  roles: strings,
  hasNoPassword,
});
export const { decode: decodeUser, encode: encodeUser } = user;

const role = message<Role>({ name: bytesAsText, permissions: repeated(permission) });
export const { decode: decodeRole, encode: encodeRole } = role;

/** Any request that only names a user or a role. */
export const decodeNameRequest = decodeAs(message({ name: string }), ({ name }) => name);

/** Any request with a user and either a role or a password. */
const pair = message({ first: string, second: string });
export const decodePairRequest = decodeAs(pair, ({ first, second }) => [first, second] as const);
export const encodePairRequest = (writer: Writer, [first, second]: readonly [string, string]) =>
  pair.encode(writer, { first, second });

const userAdd = message<UserAddRequest>({
  name: string,
  password: string,
  hasNoPassword,
  passwordHash: string,
});
export const { decode: decodeUserAddRequest, encode: encodeUserAddRequest } = userAdd;

export const decodePasswordRequest = message({
  name: string,
  password: string,
  passwordHash: string,
}).decode;

export const decodeGrantRequest = message<GrantRequest>({
  role: string,
  permission: optional(permission),
}).decode;
export const decodeRevokeRequest = message<RevokeRequest>({
  role: string,
  key: ownedBytes,
  rangeEnd: ownedBytes,
}).decode;

const authStatus = response({ enabled: bool, authRevision: integer });
export const { decode: decodeAuthStatusResponse, encode: encodeAuthStatusResponse } = authStatus;
export const encodeRoleGetResponse = singleResponse(repeated(permission)).encode;
/** The second field is ours. Other clients skip it, and etcd lacks it. */
export const { decode: decodeUserGetResponse, encode: encodeUserGetResponse } = response(
  { roles: strings, hasNoPassword: bool },
  { hasNoPassword: 1_000 },
);
/** The response to Authenticate, UserList and RoleList. */
export const encodeNamesResponse = singleResponse(strings).encode;
export const decodeToken = singleResponse(string).decode;

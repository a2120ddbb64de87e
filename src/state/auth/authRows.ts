// Rows of users, roles, tokens and the state of authentication in Table.auth:
//
//   "s"           | u8 = 1 | enabled u8 | auth revision f64 BE |
//   "u" name      authpb.User
//   "r" name      authpb.Role
//   "t" hash      | ends f64 BE, wall clock | user |
import { assert } from "../../base/assert.ts";
import { asBuffer, utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { Role, User } from "../../protocol/proto/auth.ts";
import { decodeRole, decodeUser, encodeRole, encodeUser } from "../../protocol/proto/authCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { TokenRecord } from "./changes.ts";

export type AuthRow =
  | { readonly kind: "switch"; readonly isEnabled: boolean; readonly revision: number }
  | { readonly kind: "user"; readonly user: User }
  | { readonly kind: "role"; readonly role: Role }
  | { readonly kind: "token"; readonly token: TokenRecord };

const formatVersion = 1;
const switchBytes = 10;

export const switchKey: Uint8Array = Buffer.from("s");
export const userKey = (name: string): Uint8Array => encodeKey("u", utf8Bytes(name));
export const roleKey = (name: string): Uint8Array => encodeKey("r", utf8Bytes(name));
export const tokenKey = (hash: Uint8Array): Uint8Array => encodeKey("t", hash);

export function switchRow(isEnabled: boolean, revision: number): Uint8Array {
  const bytes = Buffer.alloc(switchBytes);
  bytes[0] = formatVersion;
  bytes[1] = isEnabled ? 1 : 0;
  bytes.writeDoubleBE(revision, 2);
  return bytes;
}

export const userRow = (user: User): Uint8Array => Buffer.from(encodeUser(new Writer(), user));
export const roleRow = (role: Role): Uint8Array => Buffer.from(encodeRole(new Writer(), role));

export function tokenRow({ endsMs, user }: TokenRecord): Uint8Array {
  const head = Buffer.alloc(8);
  head.writeDoubleBE(endsMs);
  return Buffer.concat([head, utf8Bytes(user)]);
}

/** @throws {AssertionFailure} if the format is unknown. */
export function readAuthRow(key: Uint8Array, value: Uint8Array): AuthRow {
  const bytes = asBuffer(value);
  switch (String.fromCharCode(key[0] ?? 0)) {
    case "s":
      assert(bytes[0] === formatVersion, `unknown auth record format ${bytes[0]}`);
      return { kind: "switch", isEnabled: bytes[1] === 1, revision: bytes.readDoubleBE(2) };
    case "u":
      return { kind: "user", user: assertWellFormed(decodeUser(Buffer.from(value))) };
    case "r":
      return { kind: "role", role: assertWellFormed(decodeRole(value)) };
    case "t": {
      const hash = Uint8Array.from(key.subarray(1));
      const token = { hash, endsMs: bytes.readDoubleBE(0), user: utf8Text(bytes.subarray(8)) };
      return { kind: "token", token };
    }
    default:
      assert(false, "unknown auth record type");
  }
}

function assertWellFormed<T extends object>(message: T | Malformed): T {
  assert(!(message instanceof Malformed), "malformed auth record");
  return message as T;
}

const encodeKey = (kind: string, name: Uint8Array): Uint8Array =>
  Buffer.concat([Buffer.from(kind), name]);

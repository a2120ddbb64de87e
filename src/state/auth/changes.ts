// Changes of users and roles in the log:
//
//   | action u8 | etcd's request message, with a hash in place of the password |
//
// and two changes of our own, for tokens:
//
//   logIn, renew  | action u8 | hash of the token, 32 bytes | ends f64 LE | now f64 LE | auth revision f64 LE | user |
import { asBuffer, utf8Text } from "../../base/bytes.ts";
import type { GrantRequest, RevokeRequest, UserAddRequest } from "../../protocol/proto/auth.ts";
import {
  decodeGrantRequest,
  decodeNameRequest,
  decodePairRequest,
  decodeRevokeRequest,
  decodeUserAddRequest,
} from "../../protocol/proto/authCodec.ts";
import { decodeEmptyRequest } from "../../protocol/proto/maintenanceCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";

/** The numbers are stored on disk: never reuse one. */
export const AuthAction = {
  enable: 1,
  disable: 2,
  userAdd: 3,
  userDelete: 4,
  userPassword: 5,
  userGrant: 6,
  userRevoke: 7,
  roleAdd: 8,
  roleDelete: 9,
  roleGrant: 10,
  roleRevoke: 11,
  logIn: 12,
  renew: 13,
} as const;
export type AuthAction = (typeof AuthAction)[keyof typeof AuthAction];

export interface TokenRecord {
  readonly user: string;
  /** SHA-256 hash of the secret, so that nobody can use the tokens in the log or the store. */
  readonly hash: Uint8Array;
  /** When the token expires, as a Unix time. */
  readonly endsMs: number;
}

export type AuthChange =
  | { readonly kind: "enable" | "disable" }
  | { readonly kind: "userAdd"; readonly request: UserAddRequest }
  | { readonly kind: "userDelete" | "roleAdd" | "roleDelete"; readonly name: string }
  | { readonly kind: "userPassword"; readonly name: string; readonly passwordHash: string }
  | { readonly kind: "userGrant" | "userRevoke"; readonly name: string; readonly role: string }
  | { readonly kind: "roleGrant"; readonly request: GrantRequest }
  | { readonly kind: "roleRevoke"; readonly request: RevokeRequest }
  | TokenChange;

export interface TokenChange {
  readonly kind: "logIn" | "renew";
  readonly token: TokenRecord;
  /** The Unix time on the proposing member's clock. */
  readonly nowMs: number;
  /** Revision of users and roles at which the password was checked. */
  readonly authRevision: number;
}

const tokenHashBytes = 32;
const tokenHeadBytes = tokenHashBytes + 24;

export function encodeAuthChange(action: AuthAction, message: Uint8Array): Uint8Array {
  const body = Buffer.allocUnsafe(1 + message.length);
  body[0] = action;
  body.set(message, 1);
  return body;
}

export function encodeTokenChange({ kind, token, nowMs, authRevision }: TokenChange): Uint8Array {
  const head = Buffer.alloc(tokenHeadBytes);
  head.set(token.hash);
  head.writeDoubleLE(token.endsMs, tokenHashBytes);
  head.writeDoubleLE(nowMs, tokenHashBytes + 8);
  head.writeDoubleLE(authRevision, tokenHashBytes + 16);
  return encodeAuthChange(AuthAction[kind], Buffer.concat([head, Buffer.from(token.user)]));
}

export function decodeAuthChange(body: Uint8Array): AuthChange | Malformed {
  return readChange(body[0] as AuthAction, body.subarray(1));
}

/** @param message comes from a client or from the log. */
export function readChange(action: AuthAction, message: Uint8Array): AuthChange | Malformed {
  switch (action) {
    case AuthAction.enable:
      return decodeEmptyRequest(message) ?? { kind: "enable" };
    case AuthAction.disable:
      return decodeEmptyRequest(message) ?? { kind: "disable" };
    case AuthAction.userAdd:
      return mapDecoded(decodeUserAddRequest(message), (request) => ({ kind: "userAdd", request }));
    case AuthAction.userDelete:
      return mapDecoded(decodeNameRequest(message), (name) => ({ kind: "userDelete", name }));
    case AuthAction.userPassword:
      return mapDecoded(decodePairRequest(message), ([name, passwordHash]) => ({
        kind: "userPassword",
        name,
        passwordHash,
      }));
    case AuthAction.userGrant:
      return mapDecoded(decodePairRequest(message), ([name, role]) => ({
        kind: "userGrant",
        name,
        role,
      }));
    case AuthAction.userRevoke:
      return mapDecoded(decodePairRequest(message), ([name, role]) => ({
        kind: "userRevoke",
        name,
        role,
      }));
    case AuthAction.roleAdd:
      return mapDecoded(decodeNameRequest(message), (name) => ({ kind: "roleAdd", name }));
    case AuthAction.roleDelete:
      return mapDecoded(decodeNameRequest(message), (name) => ({ kind: "roleDelete", name }));
    case AuthAction.roleGrant:
      return mapDecoded(decodeGrantRequest(message), (request) => ({ kind: "roleGrant", request }));
    case AuthAction.roleRevoke:
      return mapDecoded(decodeRevokeRequest(message), (request) => ({
        kind: "roleRevoke",
        request,
      }));
    case AuthAction.logIn:
      return readTokenChange("logIn", message);
    case AuthAction.renew:
      return readTokenChange("renew", message);
    default:
      return new Malformed(`unknown auth change ${action}`);
  }
}

function mapDecoded<T>(
  request: T | Malformed,
  make: (request: T) => AuthChange,
): AuthChange | Malformed {
  return request instanceof Malformed ? request : make(request);
}

function readTokenChange(kind: TokenChange["kind"], message: Uint8Array): AuthChange | Malformed {
  if (message.length < tokenHeadBytes) return new Malformed("unexpected EOF");

  const bytes = asBuffer(message);
  const token = {
    user: utf8Text(bytes.subarray(tokenHeadBytes)),
    hash: Uint8Array.from(bytes.subarray(0, tokenHashBytes)),
    endsMs: bytes.readDoubleLE(tokenHashBytes),
  };
  return {
    kind,
    token,
    nowMs: bytes.readDoubleLE(tokenHashBytes + 8),
    authRevision: bytes.readDoubleLE(tokenHashBytes + 16),
  };
}

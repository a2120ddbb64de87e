// The requests of `quorlet join`, `token`, `leave`, `credentials` and `ca`: JSON over HTTPS on the
// peer port (docs/internals/enrollment.md).
//
// Requests are posted to `enrollmentPath`, followed by the operation. A connection that negotiates
// the ALPN protocol quorlet-join needs no certificate, and can use only `ca`, `resolve` and `join`.
// All other operations require a peer certificate.

import type { Readable } from "node:stream";
import { attempt } from "../base/attempt.ts";
import { errorMessage, isAggregateError } from "../base/builtins.ts";
import { MessageParts } from "../base/memory/partCompactor.ts";

/** The ALPN name of connections without a client certificate, which can only join. */
export const joinProtocol = "quorlet-join";
/** The prefix of every request's path, which the name of the operation follows. */
export const enrollmentPath = "/quorlet/enroll/v1/";
/** Longest duration of a connection, which carries one request. */
export const enrollmentMsMax = 20_000;

export type Operation =
  | "ca"
  | "resolve"
  | "join"
  | "members"
  | "health"
  | "leave"
  | "move"
  | "remove-stopped"
  | "ca-finish"
  | "ca-rotate"
  | "ca-status"
  | "credentials-list"
  | "credentials-record"
  | "credentials-revoke"
  | "token-create"
  | "token-list"
  | "token-revoke";

export type Json = Readonly<Record<string, unknown>>;

export const Status = {
  invalid: 400,
  denied: 403,
  notFound: 404,
  conflict: 409,
  /** The joiner must choose another member ID. */
  idUsed: 410,
  rateLimited: 429,
  unavailable: 503,
} as const;

export class EnrollmentError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Values other than objects have no fields. */
export const fieldsOf = (value: unknown): Json => (typeof value === "object" ? { ...value } : {});

export const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

export const parseFields = (text: string): Json => fieldsOf(attempt(() => JSON.parse(text)));

export async function readBody(stream: Readable, lengthMax: number): Promise<Json> {
  const parts = new MessageParts();
  for await (const part of stream) {
    parts.add(part);
    if (parts.length > lengthMax) {
      throw new EnrollmentError(Status.invalid, `the body exceeds ${lengthMax} bytes`);
    }
  }
  return parseFields(parts.take().toString());
}

export function textField(json: Json, name: string, pattern = /./s): string {
  const value = json[name];
  if (typeof value === "string" && pattern.test(value)) return value;
  throw new EnrollmentError(Status.invalid, `the field "${name}" is missing or malformed`);
}

export const errorReason = (error: unknown): string =>
  isAggregateError(error) ? error.errors.map(errorReason).join("; ") : errorMessage(error);

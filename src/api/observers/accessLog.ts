// Logs the client, request and outcome of every change, and optionally of every read, as JSON.
import { utf8Text } from "../../base/bytes.ts";
import { type EtcdError, statusNames } from "../../base/errors.ts";
import { isWrite, type MethodProperties, pathsWhere } from "../../protocol/methods.ts";
import { readHeader } from "../../protocol/proto/decodeResponses.ts";
import { findMethod, type MessageDescriptor } from "../../protocol/proto/descriptors.ts";
import { Reader } from "../../protocol/proto/reader.ts";
import type { CallMetadata, MethodTable, StreamMethod, UnaryMethod } from "../call.ts";
import { decodeLogFields, keyBytesMax, type LogField, type LogFields } from "./accessFields.ts";
import {
  LoggedCall,
  type LoggedRequest,
  LoggedStream,
  plainStreamLogger,
  watchLogger,
} from "./loggedCalls.ts";

export interface AccessLog {
  readonly hasReads: boolean;
  /** This method must not block. */
  write(line: string): void;
}

/** The fields are in the order of the line. */
interface Line {
  readonly time: string;
  /** The logged-in user, or the name in the client's certificate. */
  readonly user?: string;
  readonly remote?: string;
  /** The method's name, such as "KV/Put". */
  readonly method: string;
  readonly request?: LogFields;
  /** Revision of the store at the time of the response. */
  readonly revision?: number;
  /**
   * The number of deleted keys, the branch that a transaction executed, and the id of a new lease.
   */
  readonly deleted?: number;
  readonly succeeded?: boolean;
  readonly lease?: string;
  /** "OK", or the name of a gRPC status; `error` contains its message. */
  readonly outcome: string;
  readonly error?: string;
}

type FindUserName = (call: CallMetadata) => string;

export function withAccessLog(
  methods: MethodTable,
  log: AccessLog,
  findUserName: FindUserName,
): MethodTable {
  const unary = new Map(methods.unary);
  const stream = new Map(methods.stream);
  const isLogged = (method: MethodProperties): boolean =>
    method.effect === "read" ? log.hasReads : isWrite(method) && !method.isUnlogged;

  for (const path of pathsWhere(isLogged)) {
    const logger = new MethodLogger(path, log, findUserName);
    const unaryMethod = unary.get(path);
    const streamMethod = stream.get(path);
    if (unaryMethod) unary.set(path, loggedUnary(logger, unaryMethod));
    if (streamMethod) stream.set(path, loggedStream(logger, path, streamMethod));
  }
  return { unary, stream };
}

const loggedUnary =
  (logger: MethodLogger, method: UnaryMethod): UnaryMethod =>
  (call, message) =>
    method(new LoggedCall(call, logger.begin(call, message)), message);

function loggedStream(logger: MethodLogger, path: string, method: StreamMethod): StreamMethod {
  const createStreamLogger = path.endsWith("/Watch") ? watchLogger : plainStreamLogger;
  return (call) => {
    const streamLogger = createStreamLogger((message) => logger.begin(call, message));
    return new LoggedStream(call, streamLogger).start(method);
  };
}

/** Writes the log lines of one method. */
class MethodLogger {
  readonly #method: string;
  readonly #request: MessageDescriptor | undefined;
  readonly #log: AccessLog;
  readonly #findUserName: FindUserName;

  constructor(path: string, log: AccessLog, findUserName: FindUserName) {
    // The name without its package: "KV/Put".
    this.#method = path.slice(path.lastIndexOf(".") + 1);
    this.#request = findMethod(path)?.request;
    this.#log = log;
    this.#findUserName = findUserName;
  }

  begin(call: CallMetadata, message: Uint8Array): LoggedRequest {
    const fields = this.#decodeRequest(message);
    // For a watch, log the fields of the inner request.
    const request = isLogFields(fields.create_request) ? fields.create_request : fields;
    return new PendingRequest(this, { call, request, user: this.#findUserName(call) });
  }

  #decodeRequest(message: Uint8Array): LogFields {
    if (this.#request !== undefined) return decodeLogFields(message, this.#request);
    // The requests of the dashboard are JSON. A search may hold a part of a value.
    const isLogged = /^Inspect\/(?!Search)/.test(this.#method) && message.length > 0;
    return isLogged ? { json: utf8Text(message.subarray(0, keyBytesMax)) } : {};
  }

  logResult({ call, request, user }: RequestInfo, response: ResultFields): void {
    if (!this.#log.hasReads && txnPattern.test(this.#method) && !hasChange(request)) return;

    // Check again: this member may not have known the token at the start of the call.
    const name = user || this.#findUserName(call);
    const line: Line = {
      time: new Date().toISOString(),
      ...(name && { user: name }),
      ...(call.address && { remote: call.address }),
      method: this.#method,
      ...(Object.keys(request).length > 0 && { request }),
      ...response,
    };
    this.#log.write(`${JSON.stringify(line)}\n`);
  }

  /** Reads the start of a response: its header and the first number after it. */
  read(message: Uint8Array | undefined): Omit<ResultFields, "outcome"> {
    if (message === undefined) return {};

    const reader = new Reader(message);
    let revision = 0;
    let tag = reader.tag();
    if (tag === headerTag) {
      revision = readHeader(reader).revision;
      tag = reader.tag();
    }

    const number = tag === secondNumberTag ? reader.uint64Text() : "0";
    return { ...(revision > 0 && { revision }), ...this.#secondField(number) };
  }

  #secondField(number: string): Omit<ResultFields, "outcome"> {
    switch (this.#method) {
      case "KV/DeleteRange":
        return { deleted: Number(number) };
      case "KV/Txn":
      case "Counter/Increment":
        return { succeeded: number === "1" };
      case "Lease/LeaseGrant":
        return { lease: BigInt(number).toString(16) };
      default:
        return {};
    }
  }
}

const headerTag = 0x0a;
const secondNumberTag = 0x10;

interface RequestInfo {
  readonly call: CallMetadata;
  readonly request: LogFields;
  readonly user: string;
}

type ResultFields = Pick<
  Line,
  "revision" | "deleted" | "succeeded" | "lease" | "outcome" | "error"
>;

const txnPattern = /Txn$/;
const changes: ReadonlySet<string> = new Set(["request_put", "request_delete_range", "cut"]);

/** @param logField the logged content of a transaction, which may contain nested ones. */
function hasChange(logField: LogField | undefined): boolean {
  if (typeof logField !== "object") return false;
  return Object.entries(logField).some(([name, inner]) => changes.has(name) || hasChange(inner));
}

const isLogFields = (logField: LogField | undefined): logField is LogFields =>
  typeof logField === "object" && !Array.isArray(logField);

class PendingRequest implements LoggedRequest {
  readonly #logger: MethodLogger;
  /** The request, until its result is logged. */
  #info: RequestInfo | undefined;

  constructor(logger: MethodLogger, info: RequestInfo) {
    this.#logger = logger;
    this.#info = info;
  }

  onSuccess(message?: Uint8Array): void {
    if (this.#info !== undefined) this.#logResult({ ...this.#logger.read(message), outcome: "OK" });
  }

  onFailure({ code, message }: Pick<EtcdError, "code" | "message">): void {
    this.#logResult({ outcome: statusNames[code] ?? `${code}`, error: message });
  }

  #logResult(response: ResultFields): void {
    const info = this.#info;
    this.#info = undefined;
    if (info !== undefined) this.#logger.logResult(info, response);
  }
}

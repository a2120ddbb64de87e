// Validates the credentials of every request and stream message, for all protocols. Each user gets
// a method table that acts on the member in that user's name.

import { copyBytes } from "../../base/bytes.ts";
import {
  EtcdError,
  errAuthOldRevision,
  errCanceled,
  errInvalidAuthToken,
  errPermissionDenied,
} from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { isFiniteMethod, pathsWhere } from "../../protocol/methods.ts";
import { anonymous, internalCaller } from "../../state/auth/access.ts";
import type { Caller } from "../../state/auth/caller.ts";
import {
  type CallMetadata,
  hasCredentials,
  type MethodTable,
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
  tokenOf,
  type UnaryMethod,
} from "../call.ts";
import { whenCurrent } from "../handlers.ts";
import type { CallObservers } from "../observers/callObservers.ts";
import { BufferedStream } from "./bufferedStream.ts";
import { ConfirmingCall, ConfirmingStream } from "./denials.ts";
import type { Tokens } from "./tokens.ts";

/** The maximum number of users whose methods are cached. */
const callersMax = 1_000;

const publicPaths: ReadonlySet<string> = new Set(pathsWhere(({ access }) => access === "public"));

export class Callers {
  readonly #member: MemberService;
  readonly #tokens: Tokens;
  readonly #createMethods: (member: MemberService) => MethodTable;
  readonly #observers: CallObservers;
  readonly #requiresKnownUser: boolean;

  readonly #tables = new Map<string, MethodTable>();
  /** The same tables by caller, for tokens that are used repeatedly. */
  readonly #tablesByCaller = new WeakMap<Caller, MethodTable>();
  readonly #rejectingTables = new Map<EtcdError, MethodTable>();
  #ownerTable: MethodTable | undefined;

  constructor(
    member: MemberService,
    tokens: Tokens,
    createMethods: (member: MemberService) => MethodTable,
    observers: CallObservers,
    requiresKnownUser = false,
  ) {
    this.#observers = observers;
    this.#requiresKnownUser = requiresKnownUser;
    this.#member = member;
    this.#tokens = tokens;
    this.#createMethods = createMethods;
  }

  /** Returns the same methods, each acting for its caller and visible to the observers. */
  wrap({ unary, stream }: MethodTable): MethodTable {
    const wrapped = { unary: new Map(unary), stream: new Map(stream) };
    for (const [path, method] of unary) {
      const isPublic = publicPaths.has(path);
      wrapped.unary.set(path, isPublic ? this.#observed(path, method) : this.#unary(path, method));
    }

    for (const [path, method] of stream) {
      if (publicPaths.has(path)) continue;
      const checked = this.#stream(path, method);
      const observed: StreamMethod = (call) => this.#observers.stream(path, call, checked);
      wrapped.stream.set(path, isFiniteMethod(path) ? observed : checked);
    }
    return wrapped;
  }

  #observed(path: string, method: UnaryMethod): UnaryMethod {
    return (call, message) => method(this.#observers.unary(path, call, message), message);
  }

  #unary(path: string, anonymousMethod: UnaryMethod): UnaryMethod {
    const observers = this.#observers;
    const forCaller: UnaryMethod = (call, message) => {
      if (this.#needsNoUser(call)) return anonymousMethod(call, message);

      const table = this.#selectTable(call);
      if (table !== "later") return (table?.unary.get(path) ?? anonymousMethod)(call, message);

      const kept = Buffer.from(message);
      whenCurrent(this.#member, call, () => {
        // The client may have sent its next request already.
        if (call.cancelled) call.fail(errCanceled);
        else (this.#selectTableOrReject(call)?.unary.get(path) ?? anonymousMethod)(call, kept);
      });
    };

    // A call that waits for a lock must not keep Node's pool of buffers alive.
    const copy: (message: Uint8Array) => Uint8Array = isFiniteMethod(path)
      ? Buffer.from
      : copyBytes;
    return (received, message) => {
      const call = observers.isActive ? observers.unary(path, received, message) : received;
      if (this.#involvesNoAuth(call)) anonymousMethod(call, message);
      else new ConfirmingCall(this.#member, call, forCaller, copy(message)).start();
    };
  }

  #stream(path: string, anonymousMethod: StreamMethod): StreamMethod {
    const forCaller: StreamMethod = (call) => {
      // Only a stream with an invalid token starts anonymously while authentication is disabled.
      // The others act for their user even now, since they continue once it is enabled.
      if (!call.isOwner && tokenOf(call) !== undefined && this.#needsNoUser(call)) {
        return anonymousMethod(call);
      }

      const start = (table: MethodTable | undefined): StreamHandler =>
        this.#validateMessages(call, (table?.stream.get(path) ?? anonymousMethod)(call));
      const table = this.#selectTable(call);
      if (table !== "later") return start(table);

      const buffer = new BufferedStream(call, errInvalidAuthToken);
      whenCurrent(this.#member, call, () =>
        buffer.start(() => start(this.#selectTableOrReject(call))),
      );
      return buffer;
    };

    return (call) =>
      this.#involvesNoAuth(call)
        ? anonymousMethod(call)
        : new ConfirmingStream(this.#member, call, forCaller).start();
  }

  /** Whether this member has authentication disabled, and the call has no credentials either. */
  #involvesNoAuth(call: CallMetadata): boolean {
    return !this.#member.auth.isEnabled && !hasCredentials(call);
  }

  /**
   * Validates a stream's credentials again for each message, which also refreshes a simple token.
   */
  #validateMessages(call: StreamCall, handler: StreamHandler): StreamHandler {
    const token = tokenOf(call);
    if (call.isOwner || (token === undefined && !this.#requiresKnownUser)) return handler;

    const checkCredentials = (): EtcdError | undefined => {
      if (token === undefined) return this.#hasUnknownUser(call) ? errPermissionDenied : undefined;
      const result = this.#member.auth.isEnabled ? this.#validate(token) : undefined;
      if (result === "later") return errInvalidAuthToken;
      return result instanceof EtcdError ? result : undefined;
    };
    // If the credentials are invalid from the start, the handler already rejects every request.
    if (checkCredentials() !== undefined) return handler;

    let activeHandler: StreamHandler | undefined = handler;
    return {
      onMessage: (message) => {
        const error = checkCredentials();
        if (error === undefined) {
          activeHandler?.onMessage(message);
        } else if (
          activeHandler !== undefined &&
          !activeHandler.onUnauthenticated?.(message, error)
        ) {
          activeHandler = undefined;
          handler.onCancel();
          call.fail(error);
        }
      },
      onHalfClose: () => activeHandler?.onHalfClose(),
      onDrain: () => activeHandler?.onDrain(),
      onCancel: () => activeHandler?.onCancel(),
    };
  }

  /** @returns "later" if this member may not know the token yet. */
  #validate(token: string): Caller | EtcdError | "later" {
    const caller = this.#tokens.lookUpCaller(token);
    if (caller === undefined) return errInvalidAuthToken;
    if (caller === "later" || caller.authRevision === undefined) return caller;

    // A revision that is ahead does not show which password the token was issued for.
    const { auth } = this.#member;
    if (caller.authRevision > auth.revision) return "later";

    const isRevoked = caller.authRevision < auth.passwordRevision(caller.user);
    return isRevoked ? errAuthOldRevision : caller;
  }

  /**
   * Whether the call needs no user. A valid token while authentication is disabled means that this
   * member may not have applied its enabling yet.
   */
  #needsNoUser(call: CallMetadata): boolean {
    if (this.#member.auth.isEnabled) return false;
    const token = tokenOf(call);
    return token === undefined || this.#tokens.lookUpCaller(token) === undefined;
  }

  #selectTableOrReject(call: CallMetadata): MethodTable | undefined {
    const table = this.#selectTable(call);
    if (table !== "later") return table;
    return this.#rejecting(tokenOf(call) === undefined ? errPermissionDenied : errInvalidAuthToken);
  }

  /** Whether the call's certificate names a user who was deleted or never existed. */
  #hasUnknownUser(call: CallMetadata): boolean {
    if (!this.#requiresKnownUser || !this.#member.auth.isEnabled) return false;
    const name = call.commonName?.();
    return name !== undefined && !this.#member.auth.users.has(name);
  }

  /**
   * @returns undefined for an unidentified caller; "later" if this member may not know the token
   * or the user yet.
   */
  #selectTable(call: CallMetadata): MethodTable | "later" | undefined {
    if (call.isOwner) {
      this.#ownerTable ??= this.#createMethods(this.#member.as(internalCaller));
      return this.#ownerTable;
    }

    const token = tokenOf(call);
    if (token === undefined) {
      if (this.#hasUnknownUser(call)) return "later";
      const name = call.commonName?.();
      return name ? this.#tableByName({ user: name, authRevision: undefined }) : undefined;
    }

    const caller = this.#validate(token);
    if (caller instanceof EtcdError) return this.#rejecting(caller);
    // If authentication is disabled even after a quorum round, the call is allowed.
    return caller === "later" || !this.#member.auth.isEnabled ? "later" : this.#tableFor(caller);
  }

  /** Methods that fail with this error, each in the form that its clients expect. */
  #rejecting(rejection: EtcdError): MethodTable {
    const table =
      this.#rejectingTables.get(rejection) ??
      this.#createMethods(this.#member.as({ ...anonymous, rejection }));
    this.#rejectingTables.set(rejection, table);
    return table;
  }

  #tableFor(caller: Caller): MethodTable {
    const known = this.#tablesByCaller.get(caller);
    if (known !== undefined) return known;

    const passwordHash = this.#member.auth.users.get(caller.user)?.passwordHash;
    const table = this.#tableByName({ ...caller, passwordHash });
    this.#tablesByCaller.set(caller, table);
    return table;
  }

  #tableByName(caller: Caller): MethodTable {
    const name = `${caller.authRevision ?? ""} ${caller.passwordHash} ${caller.user}`;
    const known = this.#tables.get(name);
    if (known !== undefined) return known;

    if (this.#tables.size >= callersMax) {
      const [oldest] = this.#tables.keys();
      if (oldest !== undefined) this.#tables.delete(oldest);
    }

    const table = this.#createMethods(this.#member.as(caller));
    this.#tables.set(name, table);
    return table;
  }
}

/** @returns the user's name; empty if the caller is not identified. */
export function identifyUser(call: CallMetadata, member: MemberService, tokens: Tokens): string {
  const token = member.auth.isEnabled ? tokenOf(call) : undefined;
  if (token === undefined) return call.commonName?.() ?? "";
  const caller = tokens.lookUpCaller(token);
  return caller === undefined || caller === "later" ? "" : caller.user;
}

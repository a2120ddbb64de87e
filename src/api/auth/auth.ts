// The Auth service. A change of users or roles enters the log unless the state after a quorum round
// already shows that it would be rejected or have no effect.

import { emptyBytes } from "../../base/bytes.ts";
import {
  EtcdError,
  errAuthFailed,
  errAuthNotEnabled,
  errAuthOldRevision,
  errAuthTooLarge,
  errInvalidPasswordHash,
  errMalformed,
  errNoPasswordUser,
  errRoleNotFound,
  errUserNotFound,
  StatusCode,
} from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { type Permission, PermissionKind, type UserAddRequest } from "../../protocol/proto/auth.ts";
import {
  decodeNameRequest,
  decodePairRequest,
  decodePasswordRequest,
  encodeAuthStatusResponse,
  encodeNamesResponse,
  encodePairRequest,
  encodeRoleGetResponse,
  encodeUserAddRequest,
  encodeUserGetResponse,
} from "../../protocol/proto/authCodec.ts";
import { encodeCompactionResponse as encodeHeaderOnly } from "../../protocol/proto/encodeResponses.ts";
import { decodeEmptyRequest } from "../../protocol/proto/maintenanceCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import {
  AuthAction,
  type AuthChange,
  encodeAuthChange,
  readChange,
} from "../../state/auth/changes.ts";
import { byBytes, type Edit, nothingToDo, rootName } from "../../state/auth/edit.ts";
import type { UnaryCall, UnaryMethod } from "../call.ts";
import { loginWaitsForLeader } from "../clientKinds.ts";
import { unaryMethod, whenCurrent } from "../handlers.ts";
import type { Headers } from "../header.ts";
import { Service } from "../service.ts";
import { isBcryptHash, type Passwords } from "./passwords.ts";
import type { Tokens } from "./tokens.ts";

/** The maximum number of password checks per login, if users or roles change during each check. */
const loginAttemptsMax = 10;

/** The role root has this access, whichever permissions are stored for it. */
const fullAccess: Permission = {
  kind: PermissionKind.readWrite,
  key: emptyBytes,
  rangeEnd: Uint8Array.of(0),
};

export const errDeletionIncomplete = (cause: string): EtcdError =>
  new EtcdError(
    StatusCode.unavailable,
    `quorlet: the user may still exist, with revoked certificates; repeat the request (${cause})`,
  );

/** Revokes a user's certificates, and then calls `deleteUser`, which also responds to the call. */
export type RevokeUser = (name: string, deleteUser: () => Promise<void>) => Promise<void>;

export interface AuthParts {
  readonly passwords: Passwords;
  readonly tokens: Tokens;
  /** Only a cluster that issues certificates can revoke them. */
  readonly revokeUser?: RevokeUser | undefined;
}

export class AuthService extends Service {
  readonly #parts: AuthParts;
  /** The length of the changes that are proposed but not applied. */
  #proposedBytes = 0;

  constructor(member: MemberService, headers: Headers, writer: Writer, parts: AuthParts) {
    super(member, headers, writer);
    this.#parts = parts;
  }

  readonly status = unaryMethod(decodeEmptyRequest, (call) => {
    this.#read(call, () => {
      const { isEnabled, revision } = this.member.auth;
      const response = { enabled: isEnabled, authRevision: revision };
      const header = this.headers.current();
      // As in etcd 3.7, it needs no user, so that a client can ask whether it must log in.
      return this.#access.rejection ?? encodeAuthStatusResponse(this.writer, header, response);
    });
  });

  readonly userList = unaryMethod(decodeEmptyRequest, (call) => {
    this.#list(call, () => this.member.auth.users.keys());
  });

  readonly roleList = unaryMethod(decodeEmptyRequest, (call) => {
    this.#list(call, () => this.member.auth.roles.keys());
  });

  readonly userGet = unaryMethod(decodeNameRequest, (call, name) => {
    this.#read(call, () => {
      const rejection = this.#access.user(name);
      if (rejection !== undefined) return rejection;
      const user = this.member.auth.users.get(name);
      if (user === undefined) return errUserNotFound;
      return encodeUserGetResponse(this.writer, this.headers.current(), user);
    });
  });

  readonly roleGet = unaryMethod(decodeNameRequest, (call, name) => {
    this.#read(call, () => {
      const rejection = this.#access.role(name);
      if (rejection !== undefined) return rejection;
      const role = this.member.auth.roles.get(name);
      if (role === undefined) return errRoleNotFound;

      const permissions = name === rootName ? [fullAccess] : role.permissions;
      return encodeRoleGetResponse(this.writer, this.headers.current(), permissions);
    });
  });

  /** Creates the method for a request that enters the log unchanged. */
  change(action: AuthAction): UnaryMethod {
    return (call, message) => {
      const change = readChange(action, message);
      if (change instanceof Malformed) return call.fail(errMalformed(change.reason));

      const body = encodeAuthChange(action, message);
      this.#ifAllowed(call, change, () => this.#propose(call, body));
    };
  }

  readonly userAdd: UnaryMethod = (call, message) => {
    const change = readChange(AuthAction.userAdd, message);
    if (change instanceof Malformed) return call.fail(errMalformed(change.reason));
    if (change.kind !== "userAdd") return;

    const { name, hasNoPassword } = change.request;
    const add = (passwordHash: string): void => {
      const request = { name, password: "", passwordHash, hasNoPassword };
      const body = encodeUserAddRequest(this.writer, request);
      this.#propose(call, encodeAuthChange(AuthAction.userAdd, body));
    };

    this.#ifAllowed(call, change, () => {
      if (hasNoPassword) add("");
      else this.#hash(call, change.request, add);
    });
  };

  /** The certificates are revoked first, so that no crash leaves them valid without their user. */
  readonly userDelete: UnaryMethod = (call, message) => {
    const change = readChange(AuthAction.userDelete, message);
    if (change instanceof Malformed) return call.fail(errMalformed(change.reason));
    if (change.kind !== "userDelete") return;

    const body = encodeAuthChange(AuthAction.userDelete, message);
    const deleteUser = (): Promise<void> =>
      new Promise((resolve) => {
        this.#propose(call, body, (error) => {
          // Most errors would promise that the request had no effect.
          const isIncomplete = error !== undefined && error !== errUserNotFound;
          this.#respond(call, isIncomplete ? errDeletionIncomplete(error.message) : error);
          resolve();
        });
      });

    const { revokeUser } = this.#parts;
    this.#ifAllowed(call, change, () => {
      if (revokeUser === undefined) this.#propose(call, body);
      else revokeUser(change.name, deleteUser).catch((error: EtcdError) => call.fail(error));
    });
  };

  readonly userChangePassword = unaryMethod(decodePasswordRequest, (call, request) => {
    const { name } = request;
    const store = (hash: string): void => {
      const body = encodePairRequest(this.writer, [name, hash]);
      this.#propose(call, encodeAuthChange(AuthAction.userPassword, body));
    };

    const change = { kind: "userPassword", name, passwordHash: "" } as const;
    this.#ifAllowed(call, change, () => this.#hash(call, request, store));
  });

  readonly authenticate = unaryMethod(decodePairRequest, (call, request) => {
    this.#logIn(call, request, loginAttemptsMax);
  });

  get #access(): MemberService["access"] {
    return this.member.access;
  }

  /**
   * Issues a token only if the user still exists with the same password when the check is complete.
   */
  #logIn(call: UnaryCall, request: readonly [string, string], triesLeft: number): void {
    const [name, password] = request;
    const onRejected = (error: EtcdError): void => {
      if (error === errAuthOldRevision && triesLeft > 1) this.#logIn(call, request, triesLeft - 1);
      else call.fail(error === errUserNotFound ? errAuthFailed : error);
    };
    const issue = (revision: number): void =>
      this.#parts.tokens.issue(name, revision, {
        onToken: (token) => call.respond(this.#encodeNames([token])),
        onRejected,
      });

    const check = (): void => {
      const { isEnabled, users, revision } = this.member.auth;
      const user = users.get(name);
      if (!isEnabled) {
        call.fail(errAuthNotEnabled);
      } else if (user?.hasNoPassword) {
        call.fail(errNoPasswordUser);
      } else if (password === "" || password.startsWith("\0")) {
        // A stored hash may be that of the empty password, which bcrypt also matches with NUL bytes.
        call.fail(errAuthFailed);
      } else {
        const hash = user && isBcryptHash(user.passwordHash) ? user.passwordHash : undefined;
        this.#parts.passwords.check({ password, hash }, call, (isCorrect) => {
          if (isCorrect instanceof EtcdError) call.fail(isCorrect);
          else if (isCorrect && hash !== undefined) issue(revision);
          else call.fail(errAuthFailed);
        });
      }
    };

    const waitsForLeader = loginWaitsForLeader(call);
    this.member.readIndex({ waitsForLeader, onReady: check, onRejected });
  }

  /** An empty password has no hash, so that no password matches. */
  #hash(
    call: UnaryCall,
    { password, passwordHash }: Pick<UserAddRequest, "password" | "passwordHash">,
    use: (hash: string) => void,
  ): void {
    if (password !== "") {
      this.#parts.passwords.hash(password, call, (hash) => {
        if (hash instanceof EtcdError) call.fail(hash);
        else use(hash);
      });
    } else if (passwordHash !== "") {
      decodeHash(call, passwordHash, use);
    } else {
      use("");
    }
  }

  /**
   * Calls `proceed` if the change is allowed and would have an effect. Otherwise it ends the call.
   */
  #ifAllowed(call: UnaryCall, change: AuthChange, proceed: () => void): void {
    whenCurrent(this.member, call, () => {
      const edit = this.#access.root() ?? this.member.auth.prepare(change);
      if (edit instanceof EtcdError) call.fail(edit);
      else if (edit === nothingToDo) call.respond(this.#encodeHeader());
      else if (!this.#fits(edit)) call.fail(errAuthTooLarge(this.member.limits.authBytes));
      else proceed();
    });
  }

  #fits(edit: Edit): boolean {
    const { auth, limits } = this.member;
    const growth = auth.growthBy(edit);
    return growth <= 0 || auth.bytes + this.#proposedBytes + growth <= limits.authBytes;
  }

  /** @param respond receives the outcome. */
  #propose(
    call: UnaryCall,
    body: Uint8Array,
    respond = (error: EtcdError | undefined): void => this.#respond(call, error),
  ): void {
    const end = (error: EtcdError | undefined): void => {
      this.#proposedBytes -= body.length;
      respond(error);
    };

    this.#proposedBytes += body.length;
    this.member.propose(CommandKind.auth, body, {
      onOutcome: (outcome) => end(outcome.kind === "rejected" ? outcome.error : undefined),
      onRejected: end,
    });
  }

  #respond(call: UnaryCall, error: EtcdError | undefined): void {
    if (error !== undefined) call.fail(error);
    else call.respond(this.#encodeHeader());
  }

  #list(call: UnaryCall, names: () => Iterable<string>): void {
    this.#read(call, () => this.#access.root() ?? this.#encodeNames([...names()].sort(byBytes)));
  }

  /** Responds from a state that is at least as new as the call. */
  #read(call: UnaryCall, buildResponse: () => Uint8Array | EtcdError): void {
    whenCurrent(this.member, call, () => {
      const response = buildResponse();
      if (response instanceof EtcdError) call.fail(response);
      else call.respond(response);
    });
  }

  #encodeNames(names: readonly string[]): Uint8Array {
    return encodeNamesResponse(this.writer, this.headers.current(), names);
  }

  #encodeHeader(): Uint8Array {
    return encodeHeaderOnly(this.writer, this.headers.current());
  }
}

/** Passes on the hash in a request's `hashedPassword`, or fails the call. */
function decodeHash(call: UnaryCall, base64: string, use: (hash: string) => void): void {
  const hash = Buffer.from(base64, "base64").toString("latin1");
  if (isBcryptHash(hash)) use(hash);
  else call.fail(errInvalidPasswordHash);
}

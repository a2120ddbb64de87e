// Users who write, read and watch their keys while permissions are granted and revoked.

import { emptyBytes } from "../../base/bytes.ts";
import type { MemberService } from "../../member/service.ts";
import { encodePutRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { internalCaller } from "../../state/auth/access.ts";
import { AuthAction, encodeAuthChange } from "../../state/auth/changes.ts";
import type { WatchSink } from "../../state/watch/stream.ts";
import {
  authVersionOf,
  catchRejection,
  guardedPrefix,
  type PermissionChecker,
} from "../checkers/permissions.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf, type World } from "../world.ts";
import { buildReadRequest, putRequest } from "./requests.ts";

const users = ["ann", "bob"] as const;
const roles = ["r1", "r2"] as const;
const keys = ["1", "2"].map((key) => `${guardedPrefix}${key}`);
const pauseUsMax = 60_000;
/** Interval between setup steps, each of which is retried until it succeeds. */
const stepUs = 100_000;
const watchUsMax = 3_000_000;

export interface UserClientParts {
  readonly id: number;
  readonly members: readonly SimMember[];
  readonly checker: PermissionChecker;
}

export class UserClient {
  readonly #world: World;
  readonly #parts: UserClientParts;
  readonly #writer = new Writer();
  #valueCount = 0;
  #isRunning = true;

  constructor(world: World, parts: UserClientParts) {
    this.#world = world;
    this.#parts = parts;
  }

  /** The first client creates the users. Until authentication is enabled, everything is allowed. */
  begin(): void {
    if (this.#parts.id === 0) this.#applySetup([...this.#setupChanges()]);
    this.#next();
  }

  end(): void {
    this.#isRunning = false;
  }

  *#setupChanges(): Generator<Uint8Array> {
    for (const name of ["root", ...users]) yield this.#encodeChange(AuthAction.userAdd, name);
    yield this.#encodeChange(AuthAction.userGrant, "root", "root");
    for (const name of roles) yield this.#encodeChange(AuthAction.roleAdd, name);
    yield this.#encodeChange(AuthAction.enable);
  }

  /** A change without a response is retried; a duplicate is rejected or has no effect. */
  #applySetup(changes: readonly Uint8Array[]): void {
    const [change, ...others] = changes;
    if (change === undefined || !this.#isRunning) return;

    let isDone = false;
    this.#withService((service) =>
      service.as(internalCaller).propose(CommandKind.auth, change, {
        onOutcome: () => {
          isDone = true;
        },
        onRejected: () => {},
      }),
    );
    this.#world.queue.after(stepUs, () => this.#applySetup(isDone ? others : changes));
  }

  #next(): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(pauseUsMax), () => {
      if (!this.#isRunning) return;

      const user = anyOf(this.#world, users);
      const key = anyOf(this.#world, keys);
      const roll = random.integer(20);
      if (roll < 8) this.#put(user, key);
      else if (roll < 13) this.#read(user, key);
      else if (roll < 14) this.#watch(user, key);
      else this.#changePermissions(user, key);
      this.#next();
    });
  }

  #put(user: string, key: string): void {
    this.#valueCount++;
    const value = `${this.#parts.id}-${this.#valueCount}`;
    const body = encodePutRequest(this.#writer, putRequest(key, value, false)).slice();

    this.#withService((service) =>
      service.as({ user, authRevision: undefined }).propose(CommandKind.put, body, {
        onOutcome: (outcome) => {
          const rejection = outcome.kind === "rejected" ? outcome.error.message : undefined;
          this.#world.sites.count(
            rejection === undefined ? "permission.granted" : "permission.denied",
          );
          this.#parts.checker.onResponse(value, rejection);
        },
        onRejected: () => {},
      }),
    );
  }

  #read(user: string, key: string): void {
    this.#withService((service) => {
      if (service.status().isRepairing) return;
      const { state } = service.as({ user, authRevision: undefined });
      const rejection = catchRejection(() =>
        state.range(buildReadRequest({ kind: "get", key, serializable: true })),
      );
      this.#parts.checker.onRead({ user, key, applied: service.status().applied, rejection });
    });
  }

  /** Every event is checked as a read. */
  #watch(user: string, key: string): void {
    this.#withService((service) => {
      const recordRead = (): true => {
        const { applied } = service.status();
        const authVersion = authVersionOf(service.auth);
        this.#parts.checker.onRead({ user, key, applied, authVersion, rejection: undefined });
        return true;
      };
      const sink: WatchSink = {
        onEvents: recordRead,
        onCompacted: () => true,
        onProgress: () => true,
        onDenied: () => this.#world.sites.count("permission.watchCancelled"),
        onStopped: () => {},
      };

      const asUser = service.as({ user, authRevision: undefined });
      const span = { key: Buffer.from(key), rangeEnd: emptyBytes };
      if (asUser.access.read(span) !== undefined) return;

      const stream = asUser.watches.open(sink);
      const wants = {
        prevKv: false,
        noPut: false,
        noDelete: false,
        fragment: false,
        progress: false,
      };
      stream.create({ ...span, start: 0, wants, id: 0 });

      const { queue, random } = this.#world;
      queue.after(1 + random.integer(watchUsMax), () => stream.close());
    });
  }

  #changePermissions(user: string, key: string): void {
    const { random } = this.#world;
    const role = anyOf(this.#world, roles);
    const kind = random.integer(3);
    const change = anyOf(this.#world, [
      () => this.#encodeChange(AuthAction.userGrant, user, role),
      () => this.#encodeChange(AuthAction.userGrant, user, role),
      () => this.#encodeChange(AuthAction.userRevoke, user, role),
      () => this.#encodeRoleGrant(role, key, kind),
      () => this.#encodeRoleGrant(role, key, kind),
      () => this.#encodeChange(AuthAction.roleRevoke, role, key),
    ])();

    this.#withService((service) =>
      service
        .as(internalCaller)
        .propose(CommandKind.auth, change, { onOutcome: () => {}, onRejected: () => {} }),
    );
  }

  /** Encodes one of etcd's auth requests that consist of at most two strings. */
  #encodeChange(action: AuthAction, first = "", second = ""): Uint8Array {
    this.#writer.string(0x12, second);
    this.#writer.string(0x0a, first);
    return encodeAuthChange(action, this.#writer.finish());
  }

  /** Encodes an AuthRoleGrantPermissionRequest. */
  #encodeRoleGrant(role: string, key: string, kind: number): Uint8Array {
    const permission = new Writer();
    permission.string(0x12, key);
    permission.integer(0x08, kind);

    this.#writer.bytes(0x12, permission.finish());
    this.#writer.string(0x0a, role);
    return encodeAuthChange(AuthAction.roleGrant, this.#writer.finish());
  }

  #withService(act: (service: MemberService) => void): void {
    anyOf(this.#world, this.#parts.members).request(act);
  }
}

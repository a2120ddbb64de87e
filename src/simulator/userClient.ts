// Users who write, read and watch their keys while permissions are granted and revoked.

import { noLease } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import type { MemberService } from "../member/service.ts";
import type { WatchCalls } from "../member/watches.ts";
import { encodePutRequest } from "../protocol/proto/encodeRequests.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { CommandKind } from "../state/apply/command.ts";
import { internalCaller } from "../state/auth/access.ts";
import { AuthAction, encodeAuthChange } from "../state/auth/changes.ts";
import type { WatchSink } from "../state/watch/stream.ts";
import {
  authVersionOf,
  guardedFrom,
  type PermissionChecker,
  rejectionOf,
} from "./checkers/permissions.ts";
import { rangeRequestOf } from "./requests.ts";
import type { SimMember } from "./simMember.ts";
import type { World } from "./world.ts";

const users = ["ann", "bob"] as const;
const roles = ["r1", "r2"] as const;
const keys = ["1", "2"].map((key) => `${guardedFrom}${key}`);
const pauseUsMax = 60_000;
/** Between two steps of the beginning, each of which is asked for until it is there. */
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
  #values = 0;
  #isRunning = true;

  constructor(world: World, parts: UserClientParts) {
    this.#world = world;
    this.#parts = parts;
  }

  /** The first of them makes the users; whoever comes before they count may do everything. */
  begin(): void {
    if (this.#parts.id === 0) this.#make([...this.#beginning()]);
    this.#next();
  }

  end(): void {
    this.#isRunning = false;
  }

  *#beginning(): Generator<Uint8Array> {
    for (const name of ["root", ...users]) yield this.#change(AuthAction.userAdd, name);
    yield this.#change(AuthAction.userGrant, "root", "root");
    for (const name of roles) yield this.#change(AuthAction.roleAdd, name);
    yield this.#change(AuthAction.enable);
  }

  /** Of a change whose answer is lost nobody knows: a second one is refused, or changes nothing. */
  #make(changes: readonly Uint8Array[]): void {
    const [change, ...others] = changes;
    if (change === undefined || !this.#isRunning) return;
    let isDone = false;
    this.#visit((service) =>
      service.as(internalCaller).propose(CommandKind.auth, change, {
        onOutcome: () => {
          isDone = true;
        },
        onRejected: () => {},
      }),
    );
    this.#world.queue.after(stepUs, () => this.#make(isDone ? others : changes));
  }

  #next(): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(pauseUsMax), () => {
      if (!this.#isRunning) return;
      const [user, key] = [this.#pick(users), this.#pick(keys)];
      const lot = random.integer(20);
      if (lot < 8) this.#put(user, key);
      else if (lot < 13) this.#read(user, key);
      else if (lot < 14) this.#watch(user, key);
      else this.#changeRights(user, key);
      this.#next();
    });
  }

  #put(user: string, key: string): void {
    const value = `${this.#parts.id}-${++this.#values}`;
    const request = {
      key: Buffer.from(key),
      value: Buffer.from(value),
      lease: noLease,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    };
    const body = encodePutRequest(this.#writer, request).slice();
    this.#visit((service) =>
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
    this.#visit((service) => {
      if (service.status().isRepairing) return;
      const { state } = service.as({ user, authRevision: undefined });
      const rejection = rejectionOf(() =>
        state.range(rangeRequestOf({ kind: "get", key, serializable: true })),
      );
      this.#parts.checker.onRead({ user, key, applied: service.status().applied, rejection });
    });
  }

  /** Every event is a look of its own. */
  #watch(user: string, key: string): void {
    this.#visit((service) => {
      const look = (): true => {
        const { applied } = service.status();
        const authVersion = authVersionOf(service.auth);
        this.#parts.checker.onRead({ user, key, applied, authVersion, rejection: undefined });
        return true;
      };
      const sink: WatchSink = {
        onEvents: look,
        onCompacted: () => true,
        onProgress: () => true,
        onDenied: () => this.#world.sites.count("permission.watchCancelled"),
        onStopped: () => {},
      };
      const as = service.as({ user, authRevision: undefined });
      const span = { key: Buffer.from(key), rangeEnd: emptyBytes };
      if (as.access.read(span) !== undefined) return;
      const stream = as.watches.open(sink);
      const wants = {
        prevKv: false,
        noPut: false,
        noDelete: false,
        fragment: false,
        progress: false,
      };
      stream.create({ ...span, start: 0, wants, id: 0 });
      this.#leaveLater(stream);
    });
  }

  #leaveLater(stream: WatchCalls): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(watchUsMax), () => stream.close());
  }

  #changeRights(user: string, key: string): void {
    const { random } = this.#world;
    const role = this.#pick(roles);
    const kind = random.integer(3);
    const change = this.#pick([
      () => this.#change(AuthAction.userGrant, user, role),
      () => this.#change(AuthAction.userGrant, user, role),
      () => this.#change(AuthAction.userRevoke, user, role),
      () => this.#permission(role, key, kind),
      () => this.#permission(role, key, kind),
      () => this.#change(AuthAction.roleRevoke, role, key),
    ])();
    this.#visit((service) =>
      service
        .as(internalCaller)
        .propose(CommandKind.auth, change, { onOutcome: () => {}, onRejected: () => {} }),
    );
  }

  /** etcd's messages of one or two texts. */
  #change(action: AuthAction, first = "", second = ""): Uint8Array {
    this.#writer.string(0x12, second);
    this.#writer.string(0x0a, first);
    return encodeAuthChange(action, this.#writer.finish());
  }

  /** AuthRoleGrantPermissionRequest */
  #permission(role: string, key: string, kind: number): Uint8Array {
    const permission = new Writer();
    permission.string(0x12, key);
    permission.integer(0x08, kind);
    this.#writer.bytes(0x12, permission.finish());
    this.#writer.string(0x0a, role);
    return encodeAuthChange(AuthAction.roleGrant, this.#writer.finish());
  }

  #visit(act: (service: MemberService) => void): void {
    const member = this.#pick(this.#parts.members);
    member.later(0, () => member.visit(act));
  }

  #pick<T>(from: readonly T[]): T {
    const one = from[this.#world.random.integer(from.length)];
    if (one === undefined) throw new RangeError("there is none");
    return one;
  }
}

// Checks permissions with an independent model that replays the committed log. Every read and write
// must be allowed or denied according to the permissions at its log position.

import type { MemberId } from "../../base/brand.ts";
import { EtcdError, errNoSpace } from "../../base/errors.ts";
import { decodePutRequest } from "../../protocol/proto/decodeRequests.ts";
import { AlarmAction, decodeAlarmRequest } from "../../protocol/proto/maintenanceCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { type Entry, EntryKind } from "../../raft/types.ts";
import { readAuthenticated } from "../../state/apply/authenticatedCommand.ts";
import { batchOrigin, CommandKind, forEachCommand } from "../../state/apply/command.ts";
import type { AuthState } from "../../state/auth/authState.ts";
import { type AuthChange, decodeAuthChange } from "../../state/auth/changes.ts";
import type { AppliedChange } from "./history.ts";
import { check, Violation } from "./violation.ts";

const name = "permissions";

/** The prefix of the keys that only user clients touch. */
export const guardedPrefix = "g/";

/** A read, or an event of a watch, as a member let a user see it. */
export interface ReadAttempt {
  readonly user: string;
  readonly key: string;
  /** The index of the last entry that the member had applied. */
  readonly applied: number;
  /**
   * The `authVersionOf` at which a watch event was sent. `applied` is not precise enough, because a
   * large deletion sends waiting events before its entry is fully applied.
   */
  readonly authVersion?: number;
  readonly rejection: string | undefined;
}

/**
 * Returns a number that increases with every change of permissions. The revision alone would not
 * do, because enabling authentication does not change it.
 */
export const authVersionOf = (auth: Pick<AuthState, "revision" | "isEnabled">): number =>
  auth.revision + (auth.isEnabled ? 1 : 0);

type Decision = "allowed" | string;
const denied = "etcdserver: permission denied";
const oldRevision = "etcdserver: revision of auth store is old";
const emptyUser = "etcdserver: user name is empty";

export class PermissionChecker {
  /** The response that the writer of each value received. */
  readonly #responses = new Map<string, Decision>();
  readonly #reads: ReadAttempt[] = [];
  /** Values in the order of their revisions. */
  readonly #written: string[] = [];

  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key.startsWith(guardedPrefix));
  }

  onRevision(changes: readonly AppliedChange[]): void {
    for (const { state } of changes) this.#written.push(state?.value ?? "");
  }

  onResponse(value: string, rejection: string | undefined): void {
    this.#responses.set(value, rejection ?? "allowed");
  }

  onRead(read: ReadAttempt): void {
    this.#reads.push(read);
  }

  /** @param entries all committed entries, which every member has applied. */
  finish(entries: readonly Entry[]): void {
    const versionOf = (read: ReadAttempt): number => read.authVersion ?? Number.MAX_SAFE_INTEGER;
    const reads = this.#reads.toSorted(
      (a, b) => a.applied - b.applied || versionOf(a) - versionOf(b),
    );
    const model = new PermissionModel();
    const allowed: string[] = [];

    let next = 0;
    const checkReads = (index: number): void => {
      for (
        let read = reads[next];
        read !== undefined && read.applied <= index;
        read = reads[next]
      ) {
        if (read.applied === index && versionOf(read) > model.version) return;
        next++;
        const expected = model.decide(read.user, read.key, "read");
        this.#compare(
          `${read.user} reads ${read.key} at ${read.applied}`,
          expected,
          read.rejection,
        );
      }
    };

    for (const entry of entries) {
      checkReads(entry.index);
      const onPut: OnPut = (value, decision) => {
        if (decision === "allowed") allowed.push(value);
        const response = this.#responses.get(value);
        if (response !== undefined) this.#compare(`the put of ${value}`, decision, response);
      };
      model.apply(entry, onPut, () => checkReads(entry.index));
    }
    checkReads(Number.POSITIVE_INFINITY);

    const isSame = `${this.#written}` === `${allowed}`;
    check(isSame, name, () => `written: ${this.#written}; allowed: ${allowed}`);
  }

  #compare(what: string, expected: Decision, actual: Decision = "allowed"): void {
    if (actual !== expected) {
      throw new Violation(name, `${what}: "${actual}", and not "${expected}"`);
    }
  }
}

type OnPut = (value: string, decision: Decision) => void;

/** A simple model that stores permissions for single keys, without ranges or caches. */
class PermissionModel {
  #isEnabled = false;
  #revision = 1;
  /** Members with a NOSPACE alarm. */
  readonly #alarmedMembers = new Set<bigint>();
  readonly #users = new Map<string, Set<string>>();
  /** The permission of each role for each key: 0 to read, 1 to write, 2 for both. */
  readonly #roles = new Map<string, Map<string, number>>();
  /** The incarnation and sequence number of each member's last batch. */
  readonly #lastBatches = new Map<MemberId, readonly [number, number]>();

  get version(): number {
    return authVersionOf({ revision: this.#revision, isEnabled: this.#isEnabled });
  }

  apply(entry: Entry, onPut: OnPut, beforeCommand: () => void): void {
    if (entry.kind !== EntryKind.normal || entry.data.length === 0) return;

    const { data } = entry;
    const { member, incarnation, sequence } = batchOrigin(data);
    const [lastIncarnation, last] = this.#lastBatches.get(member) ?? [0, 0];
    // A batch that was proposed twice is applied only once.
    if (incarnation < lastIncarnation || (incarnation === lastIncarnation && sequence <= last)) {
      return;
    }
    this.#lastBatches.set(member, [incarnation, sequence]);

    forEachCommand(data, (kind, from, to) => {
      beforeCommand();
      if (kind !== CommandKind.authenticated) {
        this.#run(
          kind,
          data.subarray(from, to),
          { user: "", isOwner: false, authRevision: 0 },
          onPut,
        );
        return;
      }

      const called = readAuthenticated(data, from);
      const { user, authRevision = 0 } = called.caller;
      const isOwner = data[from + 1] === 1;
      const body = data.subarray(called.from, to);
      this.#run(called.kind, body, { user, isOwner, authRevision }, onPut);
    });
  }

  decide(user: string, key: string, right: "read" | "write"): Decision {
    if (!this.#isEnabled) return "allowed";
    if (user === "") return emptyUser;

    const insufficientKind = right === "read" ? 1 : 0;
    const roles = [...(this.#users.get(user) ?? [])];
    const kinds = roles.map((role) => this.#roles.get(role)?.get(key));
    return kinds.some((kind) => kind !== undefined && kind !== insufficientKind)
      ? "allowed"
      : denied;
  }

  #run(
    kind: CommandKind,
    body: Uint8Array,
    by: { readonly user: string; readonly isOwner: boolean; readonly authRevision: number },
    onPut: OnPut,
  ): void {
    const isUnrestricted = by.isOwner || !this.#isEnabled;
    if (kind === CommandKind.auth) {
      const change = decodeAuthChange(body);
      if (isUnrestricted && !(change instanceof Malformed)) this.#change(change);
    } else if (kind === CommandKind.alarm && isUnrestricted) {
      this.#alarm(body);
    } else if (kind === CommandKind.put) {
      const put = decodePutRequest(body);
      if (put instanceof Malformed) return;
      const key = Buffer.from(put.key).toString();
      if (!key.startsWith(guardedPrefix)) return;

      const isOld = !isUnrestricted && by.user !== "" && by.authRevision < this.#revision;
      const decision = isUnrestricted ? "allowed" : this.decide(by.user, key, "write");
      onPut(Buffer.from(put.value).toString(), this.#withQuota(isOld ? oldRevision : decision));
    }
  }

  #withQuota(decision: Decision): Decision {
    return this.#alarmedMembers.size > 0 ? errNoSpace.message : decision;
  }

  #alarm(body: Uint8Array): void {
    const request = decodeAlarmRequest(body);
    if (request instanceof Malformed) return;
    if (request.action === AlarmAction.activate) this.#alarmedMembers.add(request.memberId);
    else this.#alarmedMembers.delete(request.memberId);
  }

  /** Supports only the changes that user clients request. They fail only if they are redundant. */
  #change(change: AuthChange): void {
    const before = this.#serializeUsers();
    const roles = this.#users.get("name" in change ? change.name : "");

    switch (change.kind) {
      case "enable":
        this.#isEnabled ||= this.#users.get("root")?.has("root") === true;
        return;
      case "userAdd":
        if (!this.#users.has(change.request.name)) this.#users.set(change.request.name, new Set());
        break;
      case "userDelete":
        this.#users.delete(change.name);
        break;
      case "userGrant":
        if (change.role === "root" || this.#roles.has(change.role)) roles?.add(change.role);
        break;
      case "userRevoke":
        roles?.delete(change.role);
        break;
      case "roleAdd":
        if (this.#roles.has(change.name)) return;
        this.#roles.set(change.name, new Map());
        this.#revision++;
        return;
      case "roleGrant": {
        const { role, permission } = change.request;
        const known = this.#roles.get(role);
        if (known === undefined || permission === undefined) return;
        known.set(Buffer.from(permission.key).toString(), permission.kind);
        this.#revision++;
        return;
      }
      case "roleRevoke": {
        const { role, key } = change.request;
        const wasGranted = this.#roles.get(role)?.delete(Buffer.from(key).toString());
        if (wasGranted) this.#revision++;
        return;
      }
      default:
        throw new Violation(name, `unexpected auth change ${change.kind}`);
    }

    if (this.#serializeUsers() !== before) this.#revision++;
  }

  #serializeUsers(): string {
    return JSON.stringify([...this.#users].map(([user, roles]) => [user, [...roles]]));
  }
}

/** Runs `read`, and returns the error message that a client would receive, if any. */
export const catchRejection = (read: () => unknown): string | undefined => {
  try {
    read();
    return undefined;
  } catch (error) {
    if (error instanceof EtcdError) return error.message;
    throw error;
  }
};

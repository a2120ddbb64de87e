// Checks every command against the permissions of its caller while authentication is enabled.

import { sliceToLatin1 } from "../../base/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import { Access, anonymous } from "../auth/access.ts";
import type { AuthState } from "../auth/authState.ts";
import type { Caller } from "../auth/caller.ts";
import type { Lessor } from "../lease/lessor.ts";
import { readAuthenticated } from "./authenticatedCommand.ts";
import type { Command, Gate } from "./gates.ts";

/** The maximum number of cached callers. Each has its own view of the permissions. */
const callersMax = 1_000;

export class PermissionGate implements Gate {
  readonly #state: AuthState;
  readonly #lessor: Lessor;
  readonly #anonymousAccess: Access;
  /** The key is the caller's encoded head in the log, without the kind of the command. */
  readonly #accessByCaller = new Map<string, Access>();
  #access: Access;
  /** Consecutive commands mostly have one caller, who is then found without a new string. */
  #lastCallerHeader = "";
  #lastAccess: Access;

  constructor(state: AuthState, lessor: Lessor) {
    this.#state = state;
    this.#lessor = lessor;
    this.#anonymousAccess = this.#createAccess(anonymous);
    this.#access = this.#anonymousAccess;
    this.#lastAccess = this.#anonymousAccess;
  }

  /**
   * Uses the permissions of this command's caller until `leave`.
   * @param from start of the command's head, which ends before `to`.
   */
  enter(data: Uint8Array, from: number, to: number): void {
    if (!equalsLatin1(this.#lastCallerHeader, data, from + 1, to)) {
      const head = sliceToLatin1(data, from + 1, to);
      this.#lastCallerHeader = head;
      this.#lastAccess =
        this.#accessByCaller.get(head) ??
        this.#cacheAccess(head, readAuthenticated(data, from).caller);
    }
    this.#access = this.#lastAccess;
  }

  /** Commands without a head have no identified caller. */
  leave(): void {
    this.#access = this.#anonymousAccess;
  }

  #cacheAccess(head: string, caller: Caller): Access {
    const access = this.#createAccess(caller);
    if (this.#accessByCaller.size >= callersMax) this.#accessByCaller.clear();
    this.#accessByCaller.set(head, access);
    return access;
  }

  get access(): Access {
    return this.#access;
  }

  rejection(command: Command): EtcdError | undefined {
    switch (command.kind) {
      case "put":
        return this.#access.put(command.request);
      case "deleteRange":
        return this.#access.deleteRange(command.request);
      case "txn":
        return this.#access.txn(command.request);
      case "increment":
        return this.#access.increment(command.request);
      case "compact":
        return this.#access.root();
      case "leaseGrant":
        return this.#access.anyUser();
      case "leaseRevoke":
        return this.#access.anyUser() ?? this.#access.writeLease(command.id);
      case "alarm":
        return command.isReadOnly ? this.#access.anyUser() : this.#access.root();
    }
  }

  #createAccess(caller: Caller): Access {
    return new Access(
      () => this.#state,
      caller,
      (id, keys) => this.#lessor.isWithin(id, keys),
    );
  }
}

/** Whether bytes [from, to) are the text in latin1. */
function equalsLatin1(text: string, bytes: Uint8Array, from: number, to: number): boolean {
  if (text.length !== to - from) return false;
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) !== bytes[from + i]) return false;
  }
  return true;
}

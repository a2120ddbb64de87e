// Tokens like etcd's "simple" ones: 16 letters and the index of the log entry that created them.
//
// The log contains their hashes, so that every member knows them after it has applied the entry,
// even after a restart.
import { createHash, randomInt } from "node:crypto";
import { assert } from "../../base/assert.ts";
import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import type { MemberService } from "../../member/service.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { encodeTokenChange } from "../../state/auth/changes.ts";
import type { Token } from "../../state/auth/tokens.ts";
import type { TokenCompletion, TokenLookup, Tokens } from "./tokens.ts";

const tokenTtlSecDefault = 300;
/**
 * A token is granted this multiple of its TTL and renewed once less than the TTL remains. So it
 * stays valid for a full TTL after every use, at the cost of at most ten log entries per TTL.
 */
const lifetimeFactor = 1.1;
const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const secretLetters = 16;
/** The size of the cache that avoids computing a hash for each call. */
const hashesMax = 10_000;
const tokenPattern = /^([A-Za-z]{16})\.(\d{1,16})$/;

export interface SimpleTokenOptions {
  readonly ttlSec?: number;
  /** Current time since the epoch. */
  readonly nowMs?: () => number;
}

export class SimpleTokens implements Tokens {
  readonly #member: MemberService;
  readonly #ttlMs: number;
  readonly #nowMs: () => number;
  /** Hashes in latin1, by token. */
  readonly #hashes = new Map<string, string>();

  constructor(member: MemberService, options: SimpleTokenOptions = {}) {
    const { ttlSec = tokenTtlSecDefault, nowMs = Date.now } = options;
    this.#member = member;
    this.#ttlMs = ttlSec * 1000;
    this.#nowMs = nowMs;
  }

  issue(user: string, authRevision: number, completion: TokenCompletion): void {
    const secret = Array.from({ length: secretLetters }, () => letters[randomInt(letters.length)]);
    const text = secret.join("");
    const nowMs = this.#nowMs();
    const token = { user, hash: hashSecret(text), endsMs: nowMs + this.#ttlMs * lifetimeFactor };
    const body = encodeTokenChange({ kind: "logIn", token, nowMs, authRevision });

    this.#member.propose(CommandKind.auth, body, {
      onOutcome: (outcome) => {
        if (outcome.kind === "rejected") return completion.onRejected(outcome.error);
        assert(outcome.kind === "auth", "outcome does not match the command");
        completion.onToken(`${text}.${outcome.index}`);
      },
      onRejected: (error) => completion.onRejected(error),
    });
  }

  lookUpCaller(text: string): TokenLookup {
    const known = this.#hashes.get(text);
    const [, secret, index] = known === undefined ? (tokenPattern.exec(text) ?? []) : [];
    if (known === undefined && secret === undefined) return undefined;

    const hash = known ?? toLatin1(hashSecret(secret ?? ""));
    const token = this.#member.auth.tokens.get(hash);
    if (token === undefined) {
      return Number(index) > this.#member.status().applied ? "later" : undefined;
    }
    if (known === undefined) this.#remember(text, hash);

    const leftMs = token.endsMs - this.#nowMs();
    if (leftMs <= 0) return undefined;
    if (leftMs < this.#ttlMs && !token.isRenewing) this.#renew(hash, token);
    return token.caller;
  }

  #renew(hash: string, token: Token): void {
    token.isRenewing = true;
    const nowMs = this.#nowMs();
    const renewed = {
      user: token.user,
      hash: fromLatin1(hash),
      endsMs: nowMs + this.#ttlMs * lifetimeFactor,
    };
    const change = { kind: "renew", token: renewed, nowMs, authRevision: 0 } as const;

    const onRejected = (): void => {
      token.isRenewing = false;
    };
    this.#member.propose(CommandKind.auth, encodeTokenChange(change), {
      onOutcome: () => {},
      onRejected,
    });
  }

  #remember(text: string, hash: string): void {
    if (this.#hashes.size >= hashesMax) this.#hashes.clear();
    this.#hashes.set(text, hash);
  }
}

const hashSecret = (secret: string): Uint8Array => createHash("sha256").update(secret).digest();

// What heavy works need: many keys with some history, a lease with many keys, many leases.

import { LeaseId, noLease } from "../../src/base/brand.ts";
import { decodePutResponse } from "../../src/protocol/proto/decodeResponses.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import type { Caller } from "../load/caller.ts";
import { callAll, putPath } from "../scale/callers.ts";
import { fillKeys } from "../scale/fill.ts";
import type { HeavyCall } from "./heavyCall.ts";
import { encodeGrant, largeKeyOf, type Needs, type State } from "./works.ts";

/** Of the keys, one in so many has more than one revision. */
const rewrittenShare = 10;
const firstLease = 7_000_000n;

export interface Amounts {
  readonly keys: number;
  /** Keys of one lease, and leases without keys. */
  readonly leased: number;
  /** Values of 1 MiB. */
  readonly large: number;
}

type Gateway = Pick<HeavyCall, "endpoint" | "token">;

export class Preparation {
  readonly #callers: readonly Caller[];
  readonly #amounts: Amounts;
  readonly #gateway: Gateway;
  readonly #first: Caller;
  readonly #there = new Set<Needs>();
  #oldRevision = 0;
  #lease = firstLease;

  constructor(first: Caller, others: readonly Caller[], amounts: Amounts, gateway: Gateway) {
    this.#gateway = gateway;
    this.#first = first;
    this.#callers = [first, ...others];
    this.#amounts = amounts;
  }

  /** @returns true when something had to be written. */
  async make(needs: Needs): Promise<boolean> {
    if (this.#there.has(needs)) return false;
    this.#there.add(needs);
    const { keys, leased } = this.#amounts;
    if (needs === "keys") {
      await this.#fill(keys, noLease);
      this.#oldRevision = await revisionAfterPut(this.#first);
      await this.#fill(Math.ceil(keys / rewrittenShare), noLease);
    } else if (needs === "leasedKeys") {
      this.#lease++;
      await this.#grant(this.#lease, 1);
      await this.#fill(leased, LeaseId(this.#lease));
    } else if (needs === "largeValues") {
      await this.#fillLarge();
    } else {
      await this.#grant(2n * firstLease, leased);
    }
    return true;
  }

  /** It is made anew when it is needed again. */
  forget(needs: Needs): void {
    this.#there.delete(needs);
  }

  async state(): Promise<State> {
    const revision = await revisionAfterPut(this.#first);
    return { oldRevision: this.#oldRevision, revision, lease: LeaseId(this.#lease) };
  }

  async #fill(keys: number, lease: LeaseId): Promise<void> {
    await fillKeys(this.#callers, { puts: keys, keys, lease });
  }

  /** As JSON, since the callers send no message above 64 KiB. */
  async #fillLarge(): Promise<void> {
    const value = Buffer.alloc(1 << 20, 7).toString("base64");
    const { endpoint, token } = this.#gateway;
    const headers = token === undefined ? {} : { authorization: token };
    for (let i = 0; i < this.#amounts.large; i++) {
      const body = JSON.stringify({ key: Buffer.from(largeKeyOf(i)).toString("base64"), value });
      const answer = await fetch(`http://${endpoint}/v3/kv/put`, { method: "POST", headers, body });
      const text = await answer.text();
      if (!answer.ok) throw new Error(`a large put: ${text}`);
    }
  }

  async #grant(first: bigint, count: number): Promise<void> {
    const messageOf = (i: number) => encodeGrant(LeaseId(first + BigInt(i)));
    await callAll(this.#callers, { path: "/etcdserverpb.Lease/LeaseGrant", count, messageOf });
  }
}

export const steadyPut: Uint8Array = encodePutRequest(new Writer(), {
  key: Buffer.from("steady"),
  value: Buffer.alloc(16, 7),
  lease: noLease,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
}).slice();

/** Of a small put that is made for it. */
export function revisionAfterPut(caller: Caller): Promise<number> {
  const answer = new Promise<number>((resolve, reject) => {
    caller.call(putPath, steadyPut, (reply, why) => {
      const answer = reply && decodePutResponse(reply);
      if (answer === undefined || answer instanceof Malformed) reject(new Error(why));
      else resolve(answer.header.revision);
    });
  });
  caller.flush();
  return answer;
}

// Sends bursts of increments to any member, without waiting for the responses. One counter lasts,
// and the other has a TTL.

import { Headers } from "../../api/header.ts";
import { CounterService } from "../../api/kv/counter.ts";
import { noLease } from "../../base/brand.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import {
  type EtcdError,
  errNoSpace,
  errTooManyLeases,
  errUserEmpty,
  isOutcomeUnknown,
} from "../../base/errors.ts";
import { features } from "../../base/features.ts";
import type { MemberService } from "../../member/service.ts";
import {
  decodeIncrementResponse,
  encodeIncrementRequest,
  incrementPath,
} from "../../protocol/proto/counterCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import {
  type CounterChecker,
  counterTtlSec,
  expiringCounterKey,
  type Increment,
  lastingCounterKey,
} from "../checkers/counters.ts";
import { check } from "../checkers/violation.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf, type World } from "../world.ts";
import { callHandler, isUnavailable } from "./handlerCall.ts";

const name = "counters";
const burstMax = 3;
/** With these, `max` is absent, just refuses the increment, or just admits it. */
const headrooms = [undefined, undefined, -1, 0, 50];
const cancelOneIn = 8;
const cancelUsMax = 200_000;

export class CounterClient {
  readonly #world: World;
  readonly #checker: CounterChecker;
  readonly #members: readonly SimMember[];
  readonly #writer = new Writer();
  #isRunning = true;

  constructor(world: World, checker: CounterChecker, members: readonly SimMember[]) {
    this.#world = world;
    this.#checker = checker;
    this.#members = members;
  }

  begin(): void {
    const { queue, random, config } = this.#world;
    if (config.features.incrementUs === 0) return;

    queue.after(1 + random.integer(2 * config.features.incrementUs), () => {
      if (!this.#isRunning) return;

      const member = anyOf(this.#world, this.#members);
      const key = anyOf(this.#world, [lastingCounterKey, expiringCounterKey]);
      const count = 1 + random.integer(burstMax);
      member.request((service) => {
        for (let i = 0; i < count; i++) this.#send(member, service, key);
      });
      this.begin();
    });
  }

  end(): void {
    this.#isRunning = false;
  }

  #send(member: SimMember, service: MemberService, key: string): void {
    const { random } = this.#world;
    const sign = random.oneIn(3) ? -1 : 1;
    const increment = this.#checker.begin(key, sign, headrooms[random.integer(headrooms.length)]);
    const message = encodeIncrementRequest(this.#writer, {
      key: utf8Bytes(key),
      by: BigInt(increment.by),
      max: increment.max === undefined ? undefined : BigInt(increment.max),
      ttlSec: key === expiringCounterKey ? counterTtlSec : 0,
      isSafeInteger: true,
      lease: noLease,
    });

    const cancel = callHandler(service, {
      path: incrementPath,
      message,
      address: "counter client",
      handler: new CounterService(service, new Headers(service), this.#writer).increment,
      onEnd: (error, response) => {
        if (error === undefined) this.#onResponse(increment, response);
        else this.#onError(increment, error);
      },
    });
    if (random.oneIn(cancelOneIn)) member.later(random.integer(cancelUsMax), cancel);
  }

  #onResponse(increment: Increment, bytes: Uint8Array): void {
    const response = decodeIncrementResponse(bytes);
    check(!(response instanceof Malformed), name, () => "a response is malformed");
    this.#world.sites.count(response.succeeded ? "counter.incremented" : "counter.refused");
    this.#checker.onResponse(increment, response);
  }

  #onError(increment: Increment, error: EtcdError): void {
    if (isOutcomeUnknown(error)) return;

    // An increment can be proposed before authentication is enabled, and be applied afterwards.
    const isUnauthenticated = error === errUserEmpty && this.#world.config.features.userClients > 0;
    const describe = (): string => `an increment is rejected: ${error.message}`;
    check(isUnauthenticated || isExpected(error), name, describe);
    this.#checker.onFailed(increment);
  }
}

/** The first increment is rejected while a member has not published its feature level. */
const isExpected = (error: EtcdError): boolean =>
  isUnavailable(error) ||
  error === errNoSpace ||
  error === errTooManyLeases ||
  error.message.includes(features.increment.description);

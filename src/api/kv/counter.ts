// The service quorlet.Counter, which adds to the number in a key within the state machine.

import { unreachable } from "../../base/assert.ts";
import { noLease } from "../../base/brand.ts";
import { copyBytes } from "../../base/bytes.ts";
import {
  type EtcdError,
  errCanceled,
  errEmptyKey,
  errLeaseTtlTooLarge,
  errNegativeTtl,
} from "../../base/errors.ts";
import { features } from "../../base/features.ts";
import { defaultRequestLimits, type RequestLimits } from "../../base/requestLimits.ts";
import type { MemberService } from "../../member/service.ts";
import {
  decodeIncrementRequest,
  encodeIncrementRequest,
  encodeIncrementResponse,
  type IncrementRequest,
} from "../../protocol/proto/counterCodec.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { leaseTtlSecMax } from "../../state/apply/leases.ts";
import type { IncrementOutcome, Outcome } from "../../state/apply/outcome.ts";
import type { UnaryCall } from "../call.ts";
import { unaryMethod, whenCurrent } from "../handlers.ts";
import type { Headers } from "../header.ts";
import { Service } from "../service.ts";
import { restoreExpiry } from "./counterExpiry.ts";
import { checkSize } from "./validate.ts";

type Limit = Pick<IncrementRequest, "max" | "ttlSec">;

export class CounterService extends Service {
  readonly #limits: RequestLimits;

  constructor(
    member: MemberService,
    headers: Headers,
    writer: Writer,
    limits: RequestLimits = defaultRequestLimits,
  ) {
    super(member, headers, writer);
    this.#limits = limits;
  }

  readonly increment = unaryMethod(decodeIncrementRequest, (call, request, message) => {
    const rejection = checkIncrement(request) ?? checkSize(message, this.#limits.requestBytesMax);
    if (rejection !== undefined) return call.fail(rejection);

    if (this.member.hasFeature(features.increment)) this.#propose(call, request);
    else this.#proposeFirst(call, { ...request, key: copyBytes(request.key) });
  });

  /** The first use prevents a rollback, so a caller without the permission must not cause it. */
  #proposeFirst(call: UnaryCall, request: IncrementRequest): void {
    const { member } = this;
    const onResult = (): void => {
      // The client may have given up meanwhile, and its later writes may already be applied.
      if (call.cancelled) call.fail(errCanceled);
      else this.#propose(call, request);
    };

    whenCurrent(member, call, () => {
      const rejection = member.access.increment(request);
      if (rejection !== undefined) return call.fail(rejection);
      member.useFeature(features.increment, { onResult, onRejected: (error) => call.fail(error) });
    });
  }

  #propose(call: UnaryCall, { key, by, max, ttlSec, isSafeInteger }: IncrementRequest): void {
    const { leases, access } = this.member;
    const hasTtl = ttlSec > 0;
    // The window of a limit may be shorter than other leases, because nobody has to renew it.
    const isWindow = hasTtl && max !== undefined;
    // Record the chosen ID and the raised TTL in the log, so that all members use the same ones.
    const body = encodeIncrementRequest(this.writer, {
      key,
      by,
      max,
      ttlSec: hasTtl && !isWindow ? Math.max(ttlSec, leases.ttlSecMin) : ttlSec,
      isSafeInteger,
      lease: hasTtl ? leases.pickId(true) : noLease,
    });

    this.member.propose(CommandKind.increment, body, {
      call,
      user: access.userName,
      leasedKey: hasTtl ? key : undefined,
      onOutcome: (outcome) => this.#onOutcome(call, outcome, { max, ttlSec }),
      onRejected: (error) => call.fail(error),
    });
  }

  #onOutcome(call: UnaryCall, outcome: Outcome, { max, ttlSec }: Limit): void {
    if (outcome.kind === "rejected") {
      call.fail(outcome.error);
      return;
    }
    if (outcome.kind !== "increment") unreachable("outcome does not match the command");

    const { permanentKey: key, revision, value } = outcome;
    // Counting never exceeds `max`, so somebody has put a higher value to block the callers.
    if (key !== undefined && ttlSec > 0 && max !== undefined && value <= max) {
      restoreExpiry(this.member, call, { key, revision, ttlSec }, () =>
        this.#respond(call, outcome),
      );
    } else {
      this.#respond(call, outcome);
    }
  }

  #respond(call: UnaryCall, outcome: IncrementOutcome): void {
    call.respond(encodeIncrementResponse(this.writer, this.headers.at(outcome.revision), outcome));
  }
}

function checkIncrement({ key, ttlSec }: IncrementRequest): EtcdError | undefined {
  if (key.length === 0) return errEmptyKey;
  if (ttlSec < 0) return errNegativeTtl(ttlSec);
  return ttlSec > leaseTtlSecMax ? errLeaseTtlTooLarge : undefined;
}

// Limits of client requests, and how far a member's configuration may raise them.

export interface RequestLimits {
  /**
   * The maximum number of compares, or of operations in one branch of a txn. Nested txns share what
   * the outer one leaves.
   */
  readonly txnOpsMax: number;
  /** Size of a request as etcd would write it to its log. */
  readonly requestBytesMax: number;
}

/** etcd's defaults. */
export const defaultRequestLimits: RequestLimits = {
  txnOpsMax: 128,
  requestBytesMax: 1_572_864,
};

/**
 * Highest configurable size. Messages between members, log and restore always have space for it,
 * since other members may have a higher limit, and this one may get a lower limit later.
 */
export const requestBytesCeiling = 128 << 20;

/** @throws {RangeError} for values that cannot be configured. */
export function resolveRequestLimits(wanted: Partial<RequestLimits>): RequestLimits {
  const { txnOpsMax, requestBytesMax } = { ...defaultRequestLimits, ...wanted };
  if (!isCount(txnOpsMax)) {
    throw new RangeError(`txnOpsMax must be a non-negative integer; received ${txnOpsMax}`);
  }
  if (!isCount(requestBytesMax) || requestBytesMax > requestBytesCeiling) {
    const range = `from 0 to ${requestBytesCeiling}`;
    throw new RangeError(
      `requestBytesMax must be an integer ${range}; received ${requestBytesMax}`,
    );
  }
  return { txnOpsMax, requestBytesMax };
}

const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0;

/** Size of the envelope around a request, as etcd counts it. */
const envelopeBytes = 524_288;

/** The longest message that a listener accepts. */
export function messageBytesMax({ requestBytesMax }: RequestLimits): number {
  return requestBytesMax + envelopeBytes;
}

/**
 * The least value of a limit that covers several messages, so that a few of the largest size fit.
 */
export const largeMessagesBytes = (limits: RequestLimits): number => 4 * messageBytesMax(limits);

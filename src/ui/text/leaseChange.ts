// Describes how the lease of a key differs between two revisions.
import { leaseIdText } from "../../base/text/leaseIdText.ts";
import type { KeyValue } from "../../client/kv/results.ts";

const nameLease = ({ lease }: KeyValue): string => (lease === 0n ? "none" : leaseIdText(lease));

/** @returns undefined unless the key exists in both, with different leases. */
export function describeLeaseChange(
  before: KeyValue | undefined,
  after: KeyValue | undefined,
): string | undefined {
  if (before === undefined || after === undefined || before.lease === after.lease) return undefined;
  return `The lease changed from ${nameLease(before)} to ${nameLease(after)}.`;
}

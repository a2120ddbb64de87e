// A nested txn with a compare over all keys of the load. It reads these keys, so its response shows
// whether the compare was correct.

import {
  CompareResult,
  CompareTarget,
  type KeyValue,
  type RangeRequest,
  type TxnRequest,
} from "../../protocol/proto/kv.ts";
import type { TxnResponse } from "../../protocol/proto/responses.ts";
import { check, Violation } from "../checkers/violation.ts";
import { describeOperation, type Operation } from "./operation.ts";

const name = "rangeGuard";

/** Later puts make the first kind fail, and may make the second one hold. */
const chooseGuard = ({ id, floor }: Operation) =>
  id % 2 === 0
    ? { result: CompareResult.less, value: floor + (id % 5) }
    : { result: CompareResult.greater, value: floor - (id % 5) };

export function guardedRead(op: Operation, list: RangeRequest): TxnRequest {
  const { result, value } = chooseGuard(op);
  const { key, rangeEnd } = list;
  const operand = { kind: "mod", value } as const;
  const compare = [{ key, rangeEnd, target: CompareTarget.mod, result, operand }];
  const read = [{ kind: "range", request: list } as const];
  return { compare, success: read, failure: read };
}

export function checkRangeGuard(op: Operation, { responses }: TxnResponse): void {
  const nested = responses.find((each) => each.kind === "txn")?.response;
  const list = nested?.responses[0];
  if (list?.kind !== "range") throw new Violation(name, `${describeOperation(op)} reads no list`);
  checkCompare(op, list.response.kvs, nested?.succeeded === true);
}

export function checkCompare(op: Operation, kvs: readonly KeyValue[], succeeded: boolean): void {
  const { result, value } = chooseGuard(op);
  const revisions = kvs.length === 0 ? [0] : kvs.map((kv) => kv.modRevision);
  const holds = revisions.every((at) => (result === CompareResult.less ? at < value : at > value));
  check(holds === succeeded, name, () => `${describeOperation(op)}: wrong for ${revisions}`);
}

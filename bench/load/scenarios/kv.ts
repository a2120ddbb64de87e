// put, range, txn-put, mixed and txn-mixed: requests that are encoded once, apart from their keys.
import { randomBytes } from "node:crypto";
import {
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
} from "../../../src/protocol/proto/encodeRequests.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type RequestOp,
} from "../../../src/protocol/proto/kv.ts";
import type { ScenarioOptions } from "../../options.ts";
import { paths, rangeRequest, verificationFailed, writer } from "../requests.ts";
import { findOffsets, Template, templateEnd, templatePut } from "./keys.ts";
import type { Scenario, ScenarioParts } from "./scenario.ts";

export function kvScenario(parts: ScenarioParts): Scenario {
  const { verb, scenario } = parts.task;
  if (scenario.givenRange) return givenReads(scenario.givenRange, scenario.serializable);
  if (verb === "range") return reads(parts);
  if (verb === "put" || verb === "txn-put") return writes(parts);

  const read = reads(parts);
  const write = writes(parts);
  let count = 0;
  return {
    run(client, caller, onReply, dueMs) {
      // `reads` may be a fraction.
      const isWrite = count % (scenario.reads + 1) < 1;
      count++;

      const record: typeof onReply = (reply, reason) => {
        if (reply) parts.recorder.recordAs(isWrite ? "write" : "read", performance.now() - dueMs);
        onReply(reply, reason);
      };
      const operation = isWrite ? write : read;
      operation.run(client, caller, record, dueMs);
    },
  };
}

function writes({ task: { verb, scenario, scope }, keys }: ScenarioParts): Scenario {
  const request = templatePut(scenario, scope.prefix);
  const alwaysTrue: Compare = {
    result: CompareResult.greater,
    target: CompareTarget.version,
    key: request.key,
    rangeEnd: new Uint8Array(),
    operand: { kind: "version", value: -1 },
  };
  const compare = scenario.compare ? [alwaysTrue] : [];
  const success = Array<RequestOp>(scenario.txnOps).fill({ kind: "put", request });
  const isTxn = verb.startsWith("txn");
  const path = isTxn ? paths.txn : paths.put;
  const message = isTxn
    ? encodeTxnRequest(writer, { compare, success, failure: [] })
    : encodePutRequest(writer, request);

  const template = new Template(message, scenario.keySize, scope.prefix);
  const changeValues = scenario.randomValues ? randomValues(template, request.value) : undefined;

  // A transaction must not put a key twice, so its keys are consecutive.
  let key = 0;
  const consecutive = {
    next: () => {
      const current = key % scenario.keySpace;
      key++;
      return current;
    },
  };

  return {
    run(_client, caller, onReply) {
      changeValues?.();
      if (!scenario.sequential) key = keys.next();
      caller.call(path, template.fill(scenario.sequential ? keys : consecutive), onReply);
    },
  };
}

/** @returns a function that overwrites each `value` with text that compresses to three quarters. */
function randomValues({ message }: Template, value: Uint8Array): () => void {
  // The text is much longer than gzip's window, so that values do not repeat within that.
  const text = Buffer.from(randomBytes(3 << 20).toString("base64"));
  const offsets = findOffsets(message, value);
  let from = 0;
  return () => {
    for (const offset of offsets) {
      from = (from + value.length) % (text.length - value.length);
      text.copy(message, offset, from, from + value.length);
    }
  };
}

function givenReads(
  { key, end, limit }: NonNullable<ScenarioOptions["givenRange"]>,
  serializable: boolean,
): Scenario {
  const fields = { key: Buffer.from(key), rangeEnd: Buffer.from(end), limit, serializable };
  const request = Buffer.from(encodeRangeRequest(writer, rangeRequest(fields)));
  return { run: (_client, caller, onReply) => caller.call(paths.range, request, onReply) };
}

function reads({ task: { verb, scenario, scope }, keys }: ScenarioParts): Scenario {
  const { keySize, valSize, serializable, prefix, limit } = scenario;
  const request = rangeRequest({
    key: templatePut(scenario, scope.prefix).key,
    serializable,
    ...(prefix && { rangeEnd: templateEnd(keySize, scope.prefix), limit }),
  });
  const success = [{ kind: "range", request } as const];
  const isTxn = verb.startsWith("txn");
  const path = isTxn ? paths.txn : paths.range;
  const message = isTxn
    ? encodeTxnRequest(writer, { compare: [], success, failure: [] })
    : encodeRangeRequest(writer, request);

  const template = new Template(message, keySize, scope.prefix);
  return {
    run: (_client, caller, onReply) =>
      caller.call(path, template.fill(keys, limit), (reply, reason) => {
        if (reply === undefined || serializable || reply.length > valSize) onReply(reply, reason);
        else onReply(undefined, `${verificationFailed}: a read returned no value`);
      }),
  };
}

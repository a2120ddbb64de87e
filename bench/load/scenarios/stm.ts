// stm: software transactional memory. Reads keys, writes them if they are unchanged, or retries.
import { decodeTxnResponse } from "../../../src/protocol/proto/decodeResponses.ts";
import { encodeTxnRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import type { Compare, RequestOp } from "../../../src/protocol/proto/kv.ts";
import type { Caller } from "../caller.ts";
import {
  callOnce,
  modRevisionIs,
  paths,
  putRequest,
  rangeRequest,
  wellFormed,
  writer,
} from "../requests.ts";
import { buildNumberedKey, templatePut } from "./keys.ts";
import type { Scenario, ScenarioParts } from "./scenario.ts";

const attemptsMax = 1_000;

export function stmScenario({ task: { scenario, scope }, keys: picker }: ScenarioParts): Scenario {
  const { keySize, txnOps, serializable } = scenario;
  const { value } = templatePut(scenario);

  const transact = async (caller: Caller, keys: readonly Uint8Array[]): Promise<Uint8Array> => {
    const txn = (compare: readonly Compare[], success: readonly RequestOp[]) =>
      callOnce(caller, paths.txn, encodeTxnRequest(writer, { compare, success, failure: [] }));
    const reads = keys.map(
      (key): RequestOp => ({ kind: "range", request: rangeRequest({ key, serializable }) }),
    );
    const puts = keys.map((key): RequestOp => ({ kind: "put", request: putRequest(key, value) }));

    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const { responses } = wellFormed(decodeTxnResponse(await txn([], reads)));
      const found = responses.map((op) => (op.kind === "range" ? op.response.kvs[0] : undefined));
      const unchanged = keys.map((key, i) => modRevisionIs(key, found[i]?.modRevision ?? 0));
      const reply = await txn(unchanged, puts);
      if (wellFormed(decodeTxnResponse(reply)).succeeded) return reply;
    }
    throw new Error("too many conflicts");
  };

  return {
    run(_client, caller, onReply) {
      const numbers = new Set(Array.from({ length: txnOps }, () => picker.next()));
      const keys = [...numbers].map((number) => buildNumberedKey(keySize, number, scope.prefix));
      transact(caller, keys).then(
        (reply) => onReply(reply, ""),
        (error: Error) => onReply(undefined, error.message),
      );
    },
  };
}

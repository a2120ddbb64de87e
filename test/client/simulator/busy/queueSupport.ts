// What the tasks that use a queue share.
import { utf8Text } from "../../../../src/base/bytes.ts";
import { StatusCode } from "../../../../src/base/errors.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Client } from "../../../../src/client/client.ts";
import type { Codec } from "../../../../src/client/codecs/codec.ts";
import type { Context } from "./context.ts";
import type { Change } from "./history.ts";

export const codec: Codec<string> = {
  encode: (value) => value,
  decode: (bytes) => {
    if (utf8Text(bytes) === "invalid") throw new TypeError("the value is invalid");
    return utf8Text(bytes);
  },
};

export const isCreation = ({ revision, createRevision }: Change): boolean =>
  revision === createRevision;

/**
 * A fault of the cluster rarely hits a given request, so this client loses responses itself.
 * @param lateRequests if given, some requests arrive only after their failure, as they can on etcd.
 * Each is added to this list.
 */
export function createLossyNamespace(
  { client, draw, sleep, pauseMs }: Context,
  name: string,
  lateRequests?: Promise<unknown>[],
): Client {
  const lossy = client.namespace(name);
  const createTxn = lossy.txn.bind(lossy);

  lossy.txn = () => {
    const txn = createTxn();
    const commit = txn.commit.bind(txn);
    txn.commit = async (options) => {
      if (draw(6) > 0) return await commit(options);

      if (lateRequests !== undefined && draw(2) === 0) {
        const late = sleep(draw(pauseMs)).then(() => commit(options));
        lateRequests.push(late.catch(() => {}));
      } else {
        await commit(options);
        await sleep(draw(pauseMs));
      }
      const details = { reason: "unavailable", maybeApplied: true } as const;
      throw new CallError(StatusCode.unavailable, "the response was lost", details);
    };
    return txn;
  };
  return lossy;
}

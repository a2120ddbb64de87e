// etcd's Lock service. The first caller in the queue has the lock.
import { errMalformed, errMutexExpired } from "../../../base/errors.ts";
import { encodeCompactionResponse as encodeHeaderOnly } from "../../../protocol/proto/encodeResponses.ts";
import {
  decodeLockRequest,
  decodeUnlockRequest,
  encodeLockResponse,
} from "../../../protocol/proto/lockCodec.ts";
import { Malformed } from "../../../protocol/proto/reader.ts";
import type { Writer } from "../../../protocol/proto/writer.ts";
import type { UnaryMethod } from "../call.ts";
import type { Headers } from "../header.ts";
import { toClientError } from "./queueCommands.ts";
import type { WaitQueue } from "./waitQueue.ts";

export class LockService {
  readonly #queue: WaitQueue;
  readonly #headers: Headers;
  readonly #writer: Writer;

  constructor(queue: WaitQueue, headers: Headers, writer: Writer) {
    this.#queue = queue;
    this.#headers = headers;
    this.#writer = writer;
  }

  /**
   * Responds when the caller has the lock. The header's revision increases from holder to holder,
   * so it can be used for fencing.
   */
  readonly lock: UnaryMethod = (call, message) => {
    // Copy the request, since the name is needed while the call waits.
    const request = decodeLockRequest(Buffer.from(message));
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));

    const { name, lease } = request;
    const spec = { name, lease, value: undefined, errExpired: errMutexExpired };
    this.#queue.enter(call, spec, {
      onFirst: ({ key }, revision) =>
        call.respond(encodeLockResponse(this.#writer, this.#headers.at(revision), key)),
      onRejected: (error) => call.fail(error),
    });
  };

  /**
   * Deletes the key regardless of its owner. Succeeds even if the key does not exist, as in etcd.
   */
  readonly unlock: UnaryMethod = (call, message) => {
    const request = decodeUnlockRequest(message);
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));

    this.#queue.commands.remove(request.key, {
      call,
      onDone: ({ revision }) =>
        call.respond(encodeHeaderOnly(this.#writer, this.#headers.at(revision))),
      onRejected: (error) => call.fail(toClientError(error)),
    });
  };
}

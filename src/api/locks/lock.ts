// etcd's Lock service. The first caller in the queue has the lock.
import { errMutexExpired } from "../../base/errors.ts";
import { encodeCompactionResponse as encodeHeaderOnly } from "../../protocol/proto/encodeResponses.ts";
import {
  decodeLockRequest,
  decodeUnlockRequest,
  encodeLockResponse,
} from "../../protocol/proto/lockCodec.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { fromCopy, unaryMethod } from "../handlers.ts";
import type { Headers } from "../header.ts";
import { Service } from "../service.ts";
import { toClientError } from "./queueCommands.ts";
import type { WaitQueue } from "./waitQueue.ts";

export class LockService extends Service {
  readonly #queue: WaitQueue;

  constructor(queue: WaitQueue, headers: Headers, writer: Writer) {
    super(queue.member, headers, writer);
    this.#queue = queue;
  }

  /**
   * Responds when the caller has the lock. The header's revision increases from holder to holder,
   * so it can be used for fencing. The request is copied, since the name is needed while the call
   * waits.
   */
  readonly lock = unaryMethod(fromCopy(decodeLockRequest), (call, { name, lease }) => {
    const spec = { name, lease, value: undefined, errExpired: errMutexExpired };
    this.#queue.enter(call, spec, {
      onFirst: ({ key }, revision) =>
        call.respond(encodeLockResponse(this.writer, this.headers.at(revision), key)),
      onRejected: (error) => call.fail(error),
    });
  });

  /**
   * Deletes the key regardless of its owner. Succeeds even if the key does not exist, as in etcd.
   */
  readonly unlock = unaryMethod(decodeUnlockRequest, (call, request) => {
    this.#queue.commands.remove(request.key, {
      call,
      onDone: ({ revision }) =>
        call.respond(encodeHeaderOnly(this.writer, this.headers.at(revision))),
      onRejected: (error) => call.fail(toClientError(error)),
    });
  });
}

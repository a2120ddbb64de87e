// quorlet.Session/Fence (src/docs/internals/write-order.md).
import { emptyBytes } from "../base/bytes.ts";
import { errMalformed } from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import { fenceCodec, sessionNameLengthMax } from "../protocol/ordering/fence.ts";
import type { UnaryMethod } from "./call.ts";
import { unaryMethod } from "./handlers.ts";

export function createFenceMethod(member: MemberService): UnaryMethod {
  return unaryMethod(fenceCodec.decode, (call, fence) => {
    const { length } = fence.session;
    if (length === 0 || length > sessionNameLengthMax) {
      const reason = `session must have 1 to ${sessionNameLengthMax} characters, not ${length}`;
      return call.fail(errMalformed(reason));
    }

    member.fence(fence, {
      call,
      onResult: () => call.respond(emptyBytes),
      onRejected: (error) => call.fail(error),
    });
  });
}

// A read that has one request, and responds with a stream.
import type { EtcdError } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import type { StreamCall, StreamHandler } from "../call.ts";
import { ReadDriver, type ReadSteps } from "./readDriver.ts";

/**
 * @param serve `message` is valid until the first wait.
 * @param errNoRequest ends a stream that the client closes without a request.
 */
export function streamRead(
  member: MemberService,
  call: StreamCall,
  serve: (read: ReadDriver<StreamCall>, message: Uint8Array) => ReadSteps,
  errNoRequest?: EtcdError,
): StreamHandler {
  const read = new ReadDriver(member, call);
  let hasRequest = false;

  return {
    onMessage(message) {
      // grpc-go's server also ignores further requests.
      if (hasRequest) return;
      hasRequest = true;
      read.start(serve(read, message));
    },
    onHalfClose() {
      if (!hasRequest && errNoRequest !== undefined) read.onRejected(errNoRequest);
    },
    onDrain: () => read.onCapacity(),
    onCancel: () => read.end(),
  };
}

// grpc.health.v1 with one service, named "". Its status is always "serving".
import { errMalformed, errUnknownService } from "../../base/errors.ts";
import {
  decodeHealthCheckRequest,
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  ServingStatus,
} from "../../protocol/proto/healthCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { StreamCall, StreamMethod, UnaryMethod } from "./call.ts";

const overallService = "";

export class HealthService {
  readonly #writer: Writer;

  constructor(writer: Writer) {
    this.#writer = writer;
  }

  readonly check: UnaryMethod = (call, message) => {
    const request = decodeHealthCheckRequest(message);
    if (request instanceof Malformed) call.fail(errMalformed(request.reason));
    else if (request.service !== overallService) call.fail(errUnknownService);
    else call.respond(encodeHealthCheckResponse(this.#writer, ServingStatus.serving));
  };

  readonly list: UnaryMethod = (call) => {
    call.respond(encodeHealthListResponse(this.#writer, overallService, ServingStatus.serving));
  };

  /** Sends the status once. It does not change while the member runs. */
  readonly watch: StreamMethod = (call) => {
    let hasResponded = false;
    return {
      onMessage: (message) => {
        // Accept one request. grpc-go's server also ignores further ones.
        if (!hasResponded) this.#watch(call, message);
        hasResponded = true;
      },
      onHalfClose: () => {},
      onDrain: () => {},
      onCancel: () => {},
    };
  };

  #watch(call: StreamCall, message: Uint8Array): void {
    const request = decodeHealthCheckRequest(message);
    if (request instanceof Malformed) {
      call.fail(errMalformed(request.reason));
      return;
    }

    const known = request.service === overallService;
    const status = known ? ServingStatus.serving : ServingStatus.serviceUnknown;
    call.write(encodeHealthCheckResponse(this.#writer, status));
  }
}

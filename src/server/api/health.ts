// grpc.health.v1. The status of the service "" is always "serving". `Check` also knows a service
// that tells Quorlet's clients of a full disk.
import { errMalformed, errUnknownService } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import {
  decodeHealthCheckRequest,
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  ServingStatus,
  writesHealth,
  writesService,
} from "../../protocol/proto/healthCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { StreamCall, StreamMethod, UnaryMethod } from "./call.ts";

const overallService = "";

export class HealthService {
  readonly #member: MemberService;
  readonly #writer: Writer;

  constructor(member: MemberService, writer: Writer) {
    this.#member = member;
    this.#writer = writer;
  }

  readonly check: UnaryMethod = (call, message) => {
    const request = decodeHealthCheckRequest(message);
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));

    if (request.service === writesService) call.respond(this.#describeWrites());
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

  #describeWrites(): Uint8Array {
    const { id, isDiskFull, historyId = "" } = this.#member.status();
    const status = isDiskFull ? ServingStatus.notServing : ServingStatus.serving;
    const { clusterId } = this.#member;
    return writesHealth.encode(this.#writer, { status, clusterId, memberId: id, historyId });
  }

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

// grpc.health.v1 with one service, named "". Its status is always "serving". On request, `Check`
// also tells Quorlet's clients the member's IDs, and whether its disk is full.
import { errMalformed, errUnknownService } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import {
  decodeHealthCheckRequest,
  detailsRequest,
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  healthDetails,
  ServingStatus,
} from "../../protocol/proto/healthCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { StreamCall, StreamMethod, UnaryMethod } from "./call.ts";
import { unaryMethod } from "./handlers.ts";

const overallService = "";

export class HealthService {
  readonly #member: MemberService;
  readonly #writer: Writer;

  constructor(member: MemberService, writer: Writer) {
    this.#member = member;
    this.#writer = writer;
  }

  readonly check = unaryMethod(detailsRequest.decode, (call, request) => {
    if (request.service !== overallService) call.fail(errUnknownService);
    else if (request.wantsDetails) call.respond(this.#encodeDetails());
    else call.respond(encodeHealthCheckResponse(this.#writer, ServingStatus.serving));
  });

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

  #encodeDetails(): Uint8Array {
    const { id, isDiskFull = false, historyId = "" } = this.#member.status();
    const ids = { clusterId: this.#member.clusterId, memberId: id, historyId };
    const status = ServingStatus.serving;
    return healthDetails.encode(this.#writer, { status, isDiskFull, ...ids });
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

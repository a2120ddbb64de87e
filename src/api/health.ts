// grpc.health.v1 with one service, named "". Its status is always "serving". On request, `Check`
// also tells Quorlet's clients the member's IDs and lineage, and whether its disk is full.
import { noMember } from "../base/brand.ts";
import { errMalformed, errNoLeader, errUnknownService } from "../base/errors.ts";
import {
  decodeHealthCheckRequest,
  detailsRequest,
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  healthDetails,
  ServingStatus,
} from "../protocol/proto/healthCodec.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import {
  type MethodTable,
  noopStreamHandler,
  type StreamCall,
  type StreamMethod,
  type UnaryMethod,
} from "./call.ts";
import { unaryMethod } from "./handlers.ts";
import { Service } from "./service.ts";

const overallService = "";
const memberListPath = "/etcdserverpb.Cluster/MemberList";

export class HealthService extends Service {
  readonly check = unaryMethod(detailsRequest.decode, (call, request) => {
    if (request.service !== overallService) call.fail(errUnknownService);
    else if (request.wantsDetails) call.respond(this.#encodeDetails(ServingStatus.serving));
    else call.respond(encodeHealthCheckResponse(this.writer, ServingStatus.serving));
  });

  readonly list: UnaryMethod = (call) => {
    call.respond(encodeHealthListResponse(this.writer, overallService, ServingStatus.serving));
  };

  /** Sends the status once. It does not change while the member runs. */
  readonly watch: StreamMethod = (call) => {
    let hasResponded = false;
    return {
      ...noopStreamHandler,
      onMessage: (message) => {
        // Accept one request. grpc-go's server also ignores further ones.
        if (!hasResponded) this.#watch(call, message);
        hasResponded = true;
      },
    };
  };

  /** Lets the member list serve a request for details, which needs no user there either. */
  extendMemberList({ unary, stream }: MethodTable): MethodTable {
    const listMembers = unary.get(memberListPath);
    const method: UnaryMethod = (call, message) => {
      const request = detailsRequest.decode(message);
      const isProbe = !(request instanceof Malformed) && request.wantsDetails;
      if (!isProbe) return listMembers?.(call, message);

      const requiresLeader = call.metadata("hasleader") === "true";
      if (requiresLeader && this.member.status().leader === noMember) call.fail(errNoLeader);
      // This status is not encoded, so a proxy can decode the response as an empty list.
      else call.respond(this.#encodeDetails(ServingStatus.unknown));
    };
    return { unary: new Map(unary).set(memberListPath, method), stream };
  }

  #encodeDetails(status: ServingStatus): Uint8Array {
    const { id, isDiskFull = false, historyId = "" } = this.member.status();
    const ids = { clusterId: this.member.clusterId, memberId: id, historyId };
    const lineage = this.member.lineage();
    return healthDetails.encode(this.writer, { status, isDiskFull, lineage, ...ids });
  }

  #watch(call: StreamCall, message: Uint8Array): void {
    const request = decodeHealthCheckRequest(message);
    if (request instanceof Malformed) {
      call.fail(errMalformed(request.reason));
      return;
    }

    const known = request.service === overallService;
    const status = known ? ServingStatus.serving : ServingStatus.serviceUnknown;
    call.write(encodeHealthCheckResponse(this.writer, status));
  }
}

// The parts that the handlers of every gRPC service use to respond.

import type { MemberService } from "../member/service.ts";
import type { Writer } from "../protocol/proto/writer.ts";
import type { Headers } from "./header.ts";

export class Service {
  protected readonly member: MemberService;
  protected readonly headers: Headers;
  protected readonly writer: Writer;

  constructor(member: MemberService, headers: Headers, writer: Writer) {
    this.member = member;
    this.headers = headers;
    this.writer = writer;
  }
}

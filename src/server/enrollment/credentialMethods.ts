// Authorizes and serves the methods of protocol/credentials.ts.
import { TLSSocket } from "node:tls";
import { utf8Text } from "../../base/bytes.ts";
import { EtcdError, errTooManyRequests, StatusCode } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { type CredentialsMethod, credentialsPath } from "../../protocol/credentials.ts";
import type { MethodTable, UnaryCall, UnaryMethod } from "../api/call.ts";
import { remoteCertificate } from "../tls/remoteCertificate.ts";
import { familyOf, serialOf } from "./clientCertificate.ts";
import type { ClientIssuer, RemoteCaller } from "./clientIssuer.ts";
import {
  EnrollmentError,
  fieldsOf,
  type Json,
  parseFields,
  reasonOf,
  Status,
  textField,
} from "./protocol.ts";
import type { TrustController } from "./trustController.ts";

const requestBytesMax = 8_192;
/** Each request writes the trust state on a majority, so few may run at once. */
const requestsMax = 64;
const familyRequestsMax = 4;

const codes: Readonly<Record<number, StatusCode>> = {
  [Status.invalid]: StatusCode.invalidArgument,
  [Status.denied]: StatusCode.permissionDenied,
  [Status.conflict]: StatusCode.failedPrecondition,
};

interface MethodParts {
  readonly issuer: ClientIssuer;
  readonly controller: TrustController;
  readonly catchUp: () => Promise<void>;
  readonly onRejected: (address: string, error: string) => void;
}

type Handler = (caller: RemoteCaller, request: Json) => Promise<Json>;

export class CredentialMethods {
  readonly #parts: MethodParts;
  /** The certificate family of each request in progress. */
  readonly #running: string[] = [];

  constructor(parts: MethodParts) {
    this.#parts = parts;
  }

  /** @param member acts for the caller. */
  readonly tableFor = (member: MemberService): MethodTable => {
    const { issuer, controller } = this.#parts;
    const asRoot = (handler: Handler): UnaryMethod =>
      this.#method((caller, request) => {
        // Without authentication, every client has root's rights, and could obtain any name.
        if (!member.auth.isEnabled) {
          const message =
            "authentication must be enabled to manage certificates remotely: enable it, or use --data-dir on a member's host";
          throw new EnrollmentError(Status.conflict, message);
        }
        const denial = member.access.root();
        if (denial !== undefined) throw denial;
        return handler(caller, request);
      });
    const methods: Record<CredentialsMethod, UnaryMethod> = {
      Authorities: (call) => this.#respond(call, async () => issuer.authorities()),
      Renew: this.#method((caller, request) => issuer.renew(caller, request)),
      Issue: asRoot((caller, request) => issuer.issue(caller, request)),
      List: asRoot(() => controller.list()),
      Revoke: asRoot((_, request) => controller.revoke(textField(request, "target"))),
    };
    const unary = Object.entries(methods).map(
      ([name, method]) => [credentialsPath(name as CredentialsMethod), method] as const,
    );
    return { unary: new Map(unary), stream: new Map() };
  };

  /** The handler runs when this member knows the current users and roles. */
  #method(handler: Handler): UnaryMethod {
    return (call, message) => {
      const request = message.length > requestBytesMax ? {} : parseFields(utf8Text(message));
      void this.#respond(call, () => this.#run(call, (caller) => handler(caller, request)));
    };
  }

  async #respond(call: UnaryCall, responseOf: () => Promise<Json>): Promise<void> {
    await responseOf().then(
      (response) => call.respond(Buffer.from(JSON.stringify(response))),
      (error) => {
        if (error instanceof EtcdError) return call.fail(error);
        this.#parts.onRejected(call.address ?? "", reasonOf(error));
        const code = error instanceof EnrollmentError ? codes[error.status] : undefined;
        call.fail(new EtcdError(code ?? StatusCode.unavailable, reasonOf(error)));
      },
    );
  }

  async #run(call: UnaryCall, run: (caller: RemoteCaller) => Promise<Json>): Promise<Json> {
    const { socket } = fieldsOf(call.connection);
    const certificate = socket instanceof TLSSocket ? remoteCertificate(socket) : undefined;
    if (certificate === undefined) {
      throw new EnrollmentError(
        Status.denied,
        "this method requires gRPC with a client certificate",
      );
    }
    const [family, running] = [familyOf(serialOf(certificate)), this.#running];
    const own = running.filter((one) => one === family);
    if (running.length >= requestsMax || own.length >= familyRequestsMax) throw errTooManyRequests;
    running.push(family);
    try {
      await this.#parts.catchUp();
      return await run({ certificate, address: call.address ?? "" });
    } finally {
      running.splice(running.indexOf(family), 1);
    }
  }
}

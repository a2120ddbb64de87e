// Authorizes and serves the methods of protocol/credentials.ts.
import type { X509Certificate } from "node:crypto";
import { TLSSocket } from "node:tls";
import { errDeletionIncomplete, type RevokeUser } from "../../api/auth/auth.ts";
import type { MethodTable, UnaryCall, UnaryMethod } from "../../api/call.ts";
import { unreachable } from "../../base/assert.ts";
import { utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { remoteCertificate, remoteFields } from "../../net/remoteCertificate.ts";
import { familyOf } from "../../pki/clientCertificate.ts";
import {
  EnrollmentError,
  errorReason,
  fieldsOf,
  type Json,
  parseFields,
  Status,
  textField,
} from "../../pki/protocol.ts";
import { type CredentialsMethod, credentialsPath } from "../../protocol/credentials.ts";
import type { ClientIssuer, RemoteCaller } from "./clientIssuer.ts";
import { RequestQueue } from "./requestQueue.ts";
import type { TrustController } from "./trustController.ts";

const requestBytesMax = 8_192;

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
  /** Renewals have their own queue, so that they cannot block a revocation. */
  readonly #renewals = new RequestQueue();
  readonly #others = new RequestQueue();

  constructor(parts: MethodParts) {
    this.#parts = parts;
  }

  /** @param member the service that acts with the caller's permissions. */
  readonly tableFor = (member: MemberService): MethodTable => {
    const { issuer, controller } = this.#parts;
    const asRoot = (handler: Handler): UnaryMethod =>
      this.#method(this.#others, (caller, request) => {
        checkRoot(member);
        return handler(caller, request);
      });

    const methods: Record<CredentialsMethod, UnaryMethod> = {
      Authorities: (call) => this.#respond(call, async () => issuer.authorities()),
      Renew: this.#method(this.#renewals, (caller, request) => issuer.renew(caller, request)),
      Issue: asRoot((caller, request) => issuer.issue(caller, request)),
      List: asRoot((_, { name }) =>
        typeof name === "string" ? controller.listForUser(name) : controller.list(),
      ),
      Revoke: asRoot((_, request) => controller.revoke(textField(request, "target"))),
    };

    const unary = Object.entries(methods).map(
      ([name, method]) => [credentialsPath(name as CredentialsMethod), method] as const,
    );
    return { unary: new Map(unary), stream: new Map() };
  };

  readonly revokeUser: RevokeUser = (name, deleteUser) =>
    this.#parts.controller.revokeUser(name, deleteUser).catch((error: unknown) => {
      const isRefused = error instanceof EnrollmentError && error.status === Status.conflict;
      if (isRefused) throw new EtcdError(StatusCode.failedPrecondition, error.message);
      throw errDeletionIncomplete(errorReason(error));
    });

  /** The handler runs when this member knows the current users and roles. */
  #method(queue: RequestQueue, handler: Handler): UnaryMethod {
    return (call, message) => {
      const request = message.length > requestBytesMax ? {} : parseFields(utf8Text(message));
      void this.#respond(call, () => this.#run(call, queue, (caller) => handler(caller, request)));
    };
  }

  async #respond(call: UnaryCall, createResponse: () => Promise<Json>): Promise<void> {
    await createResponse().then(
      (response) => call.respond(Buffer.from(JSON.stringify(response))),
      (error) => {
        if (error instanceof EtcdError) return call.fail(error);
        this.#parts.onRejected(call.address ?? "", errorReason(error));
        const code = error instanceof EnrollmentError ? codes[error.status] : undefined;
        call.fail(new EtcdError(code ?? StatusCode.unavailable, errorReason(error)));
      },
    );
  }

  async #run(
    call: UnaryCall,
    queue: RequestQueue,
    run: (caller: RemoteCaller) => Promise<Json>,
  ): Promise<Json> {
    const { socket } = fieldsOf(call.connection);
    const serial = socket instanceof TLSSocket && remoteFields(socket)?.serialNumber;
    if (!serial) {
      throw new EnrollmentError(
        Status.denied,
        "this method requires gRPC with a client certificate",
      );
    }

    return queue.run(familyOf(serial), async () => {
      await this.#parts.catchUp();
      let certificate: X509Certificate | undefined;
      return run({
        // Many requests can arrive here in one turn, so each is parsed only when it is used.
        get certificate(): X509Certificate {
          certificate ??= remoteCertificate(socket) ?? unreachable("the certificate is cached");
          return certificate;
        },
        address: call.address ?? "",
        isConnected: () => !socket.destroyed,
      });
    });
  }
}

function checkRoot(member: MemberService): void {
  // Without authentication, every client has root's rights, and could obtain any name.
  if (!member.auth.isEnabled) {
    const message =
      "authentication must be enabled to manage certificates remotely: enable it, or use --data-dir on a member's host";
    throw new EnrollmentError(Status.conflict, message);
  }

  const denial = member.access.root();
  if (denial !== undefined) throw denial;
}

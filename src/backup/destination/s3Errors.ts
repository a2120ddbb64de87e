// Explains a failed S3 request, and decides whether repeating it can help.
import { STATUS_CODES } from "node:http";
import { isThrottlingError, isTransientError } from "@smithy/core/retry";
import { errorMessage } from "../../base/builtins.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import type { DestinationFault } from "./destination.ts";

/** Codes of S3 and of compatible services that the SDK does not retry. */
const transientCode =
  /^(InternalError|ConditionalRequestConflict|OperationAborted|NoSuchUpload|BadDigest|XAmzContentSHA256Mismatch|IncompleteBody|\w*QuotaExceeded)$/;
/** Services differ in how they report a key that was replaced or has expired. */
const rejectedKeyCode =
  /^(ExpiredToken|InvalidToken|TokenRefreshRequired|InvalidAccessKeyId|SignatureDoesNotMatch|AccessDenied|401|403)$/;
const certificateCode = /CERT|UNABLE_TO_VERIFY|UNABLE_TO_GET_ISSUER/;
const detailLengthMax = 600;
/** The error codes of responses that have a status but no error document. */
const codesByStatus: Readonly<Record<number, string>> = {
  412: "PreconditionFailed",
  501: "NotImplemented",
};
const hints: Readonly<Record<string, string>> = {
  InvalidAccessKeyId: "check AWS_ACCESS_KEY_ID",
  SignatureDoesNotMatch: "check AWS_SECRET_ACCESS_KEY",
  ExpiredToken: "renew AWS_SESSION_TOKEN",
  NoSuchBucket: "create the bucket first",
  RequestTimeTooSkewed: "check this machine's clock",
  AuthorizationHeaderMalformed: "check AWS_REGION",
  SecondLevelDomainForbidden: "set QUORLET_S3_ADDRESSING_STYLE to virtual",
  PathStyleDomainForbidden: "set QUORLET_S3_ADDRESSING_STYLE to virtual",
  407: "check the user and password in the proxy's URL",
};

export class S3RequestError extends Error {
  override readonly name = "S3RequestError";
  readonly kind: DestinationFault;
  /** S3's error code, an HTTP status, or the system's error code. */
  readonly code: string;

  constructor(kind: DestinationFault, code: string, message: string, cause?: unknown) {
    super(escapeControls(message), { cause });
    this.kind = kind;
    this.code = code;
  }
}

/** The properties that the SDK adds to an error. */
interface SdkError {
  readonly Code?: string;
  readonly Message?: string;
  readonly $response?: { readonly headers: Readonly<Record<string, string>> };
  readonly $metadata?: { readonly httpStatusCode?: number };
}

const isRetriedBySdk = (error: unknown): boolean =>
  isThrottlingError(Object(error)) || isTransientError(Object(error));

export const mayNeedOtherKeys = ({ code }: S3RequestError): boolean => rejectedKeyCode.test(code);

export interface RequestContext {
  /** The server, for messages. */
  readonly server: string;
  readonly region: string;
  /** What a policy must allow for this request, such as s3:GetObject. */
  readonly permission: string;
}

export function explainRequestError(cause: unknown, context: RequestContext): S3RequestError {
  if (cause instanceof S3RequestError) return cause;
  // The SDK rejects a combination of settings before it sends anything.
  if (Object(cause).name === "EndpointError") {
    return new S3RequestError("configuration", "", errorMessage(cause), cause);
  }

  const { Code, $response, $metadata = {} }: SdkError = Object(cause);
  const { httpStatusCode: status } = $metadata;
  if (status === undefined) return explainNetworkError(cause, context.server);

  const code = Code ?? codesByStatus[status] ?? `${status}`;
  const region = $response?.headers["x-amz-bucket-region"] ?? context.region;
  const usualHint = code === "AccessDenied" ? `this needs ${context.permission}` : hints[code];
  const hint = region === context.region ? usualHint : `set AWS_REGION to ${region}`;

  const isTransient =
    (status >= 500 && status !== 501) ||
    [200, 408].includes(status) ||
    transientCode.test(code) ||
    isRetriedBySdk(cause);

  const text = errorMessage(cause).slice(0, detailLengthMax).replace(/\.$/, "");
  const detail = Code === undefined || text === "UnknownError" ? STATUS_CODES[status] : text;
  const advice = hint ? `; ${hint}` : "";
  return new S3RequestError(
    isTransient && code !== "PreconditionFailed" ? "unavailable" : "configuration",
    code,
    `${context.server} responded with ${code} (${detail})${advice}`,
    cause,
  );
}

export function explainNetworkError(cause: unknown, server: string): S3RequestError {
  if (cause instanceof S3RequestError) return cause;

  const code = String(Object(cause).code ?? "");
  // The error for a name with several addresses has no message.
  const message = `the request to ${server} failed: ${errorMessage(cause).trim() || code}`;
  if (!certificateCode.test(code)) return new S3RequestError("unavailable", code, message, cause);
  const hint = "for a private CA, set AWS_CA_BUNDLE";
  return new S3RequestError("configuration", code, `${message}; ${hint}`, cause);
}

/** @param hasWorked whether the same source has provided credentials before. */
export function explainCredentialsError(
  cause: unknown,
  source: string | undefined,
  hasWorked: boolean,
): S3RequestError {
  const { Code, Message, $metadata, kind }: SdkError & Partial<S3RequestError> = Object(cause);
  // The error of a profile's credential_process includes that program's output.
  const text = (Message ?? errorMessage(cause)).trim().replace(/\s*\n\s*/g, "; ");
  const isTransient =
    hasWorked ||
    kind === "unavailable" ||
    ($metadata?.httpStatusCode ?? 0) >= 500 ||
    isRetriedBySdk(cause);

  const origin = source ? ` from ${source}` : "";
  const detail = Code ? `${Code} (${text})` : text;
  const message = text.includes("from any providers")
    ? "found no AWS credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, select a profile with AWS_PROFILE, or give this pod or machine a role"
    : `cannot get AWS credentials${origin}: ${detail}`;
  return new S3RequestError(isTransient ? "unavailable" : "configuration", "", message, cause);
}

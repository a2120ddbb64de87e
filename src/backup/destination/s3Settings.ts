// The settings of an S3 destination, from its URL and environment variables.
import { readFileSync } from "node:fs";
import { errorMessage } from "../../base/builtins.ts";
import { type ProxyRules, proxyVariables } from "../../net/proxyRules.ts";
import { DestinationError } from "./destination.ts";

export interface S3Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

const addressingStyles = ["path", "virtual"] as const;
const encryptions = ["AES256", "aws:kms", "aws:kms:dsse"] as const;

export interface S3Settings {
  readonly location: string;
  readonly bucket: string;
  /** The path within the bucket. It is empty or ends with a slash. */
  readonly folder: string;
  /**
   * Without keys, the SDK finds the credentials, and a profile may name the region and endpoint.
   */
  readonly keys: S3Keys | undefined;
  readonly region: string | undefined;
  readonly endpoint: string | undefined;
  readonly addressingStyle: (typeof addressingStyles)[number] | undefined;
  readonly encryption: (typeof encryptions)[number] | undefined;
  readonly kmsKeyId: string | undefined;
  readonly ca: string | undefined;
  readonly proxy: ProxyRules;
}

type Read = (name: string) => string | undefined;

const invalid = (message: string): DestinationError =>
  new DestinationError("configuration", message);

/** @throws {DestinationError} */
export function parseS3Settings(location: string, environment: NodeJS.ProcessEnv): S3Settings {
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][\w.-]*)(?:\/(.*))?$/i.exec(location) ?? [];
  const segments = path.split("/").filter((segment) => segment !== "");
  if (bucket === undefined || segments.some((segment) => /^\.\.?$/.test(segment))) {
    throw invalid(
      "an S3 location must have the form s3://BUCKET/PATH, without . or .. in the path",
    );
  }

  // A value from a file or a Kubernetes Secret often ends with a line break.
  const read: Read = (name) => environment[name]?.trim() || undefined;
  const region = read("AWS_REGION") ?? read("AWS_DEFAULT_REGION");
  if (region !== undefined && !/^[\w-]+$/.test(region)) {
    throw invalid(`AWS_REGION must be a name such as eu-west-1, but is ${JSON.stringify(region)}`);
  }

  const encryption = readChoice(read, "QUORLET_S3_SSE", encryptions);
  const kmsKeyId = read("QUORLET_S3_SSE_KMS_KEY_ID");
  if (kmsKeyId !== undefined && !encryption?.startsWith("aws:kms")) {
    throw invalid("QUORLET_S3_SSE_KMS_KEY_ID requires QUORLET_S3_SSE=aws:kms or aws:kms:dsse");
  }

  const endpoint = read("AWS_ENDPOINT_URL_S3") ?? read("AWS_ENDPOINT_URL");
  const caFile = read("AWS_CA_BUNDLE");
  return {
    location,
    bucket,
    folder: segments.map((segment) => `${segment}/`).join(""),
    keys: readKeys(read),
    region,
    endpoint: endpoint && parseEndpoint(endpoint),
    addressingStyle: readChoice(read, "QUORLET_S3_ADDRESSING_STYLE", addressingStyles),
    encryption,
    kmsKeyId,
    ca: caFile && readCertificates(caFile),
    proxy: proxyVariables(environment),
  };
}

function readKeys(read: Read): S3Keys | undefined {
  const accessKeyId = read("AWS_ACCESS_KEY_ID");
  const secretAccessKey = read("AWS_SECRET_ACCESS_KEY");
  const sessionToken = read("AWS_SESSION_TOKEN");

  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  // The SDK would silently continue with another identity.
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw invalid("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must be set together");
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

function readChoice<T extends string>(read: Read, name: string, all: readonly T[]): T | undefined {
  const value = read(name);
  const choice = all.find((one) => one === value);
  if (value === choice) return choice;
  throw invalid(`${name} must be one of ${all.join(", ")}, but is ${JSON.stringify(value)}`);
}

function parseEndpoint(endpoint: string): string {
  if (!/^https?:\/\/[^@?#]+$/i.test(endpoint) || !URL.canParse(endpoint)) {
    // The value is not shown, because it may contain a password.
    throw invalid("AWS_ENDPOINT_URL must be a URL such as https://host:9000, without credentials");
  }
  return new URL(endpoint).href.replace(/\/+$/, "");
}

function readCertificates(file: string): string {
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    throw invalid(`cannot read AWS_CA_BUNDLE: ${errorMessage(error)}`);
  }

  if (text.includes("-----BEGIN CERTIFICATE-----")) return text;
  throw invalid(`AWS_CA_BUNDLE must name a file of PEM certificates, but ${file} contains none`);
}

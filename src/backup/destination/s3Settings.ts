// The settings of an S3 destination, from its URL and the environment variables of the AWS tools.
import { readFileSync } from "node:fs";
import { errorMessage } from "../../base/builtins.ts";
import { DestinationError } from "./destination.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface S3Settings {
  readonly location: string;
  /** The URL of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  /** Empty, or a path that ends with a slash. */
  readonly folder: string;
  readonly region: string;
  readonly credentials: {
    readonly accessKeyId: string;
    readonly secretAccessKey: string;
    readonly sessionToken?: string;
  };
  readonly ca: string | undefined;
}

const invalid = (message: string): DestinationError =>
  new DestinationError("configuration", message);

/** @throws {DestinationError} */
export function s3SettingsOf(location: string, environment: Environment): S3Settings {
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][\w.-]*)(?:\/(.*))?$/i.exec(location) ?? [];
  const segments = path.split("/").filter((segment) => segment !== "");
  if (bucket === undefined || segments.some((segment) => /^\.\.?$/.test(segment))) {
    throw invalid(
      "an S3 location must have the form s3://BUCKET/PATH, without . or .. in the path",
    );
  }
  // A value from a file or a Kubernetes Secret often ends with a line break.
  const read = (name: string): string | undefined => environment[name]?.trim() || undefined;
  const accessKeyId = read("AWS_ACCESS_KEY_ID");
  const secretAccessKey = read("AWS_SECRET_ACCESS_KEY");
  const sessionToken = read("AWS_SESSION_TOKEN");
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw invalid(
      `${location} requires AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; profiles and instance roles are not supported`,
    );
  }
  const region = read("AWS_REGION") ?? read("AWS_DEFAULT_REGION") ?? "us-east-1";
  if (!/^[\w-]+$/.test(region)) {
    throw invalid(`AWS_REGION must be a name such as eu-west-1, but is ${JSON.stringify(region)}`);
  }
  const endpoint = read("AWS_ENDPOINT_URL_S3") ?? read("AWS_ENDPOINT_URL");
  const caFile = read("AWS_CA_BUNDLE");
  return {
    location,
    bucketUrl: endpoint === undefined ? awsUrl(bucket, region) : `${baseOf(endpoint)}/${bucket}`,
    folder: segments.map((segment) => `${segment}/`).join(""),
    region,
    credentials: { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) },
    ca: caFile && readCertificates(caFile),
  };
}

function awsUrl(bucket: string, region: string): string {
  const host = `s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  // The certificate's wildcard matches only one label.
  return /^[a-z0-9-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}

function baseOf(endpoint: string): string {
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

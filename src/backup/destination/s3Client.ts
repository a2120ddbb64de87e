// Configures the client of the AWS SDK.
import { homedir } from "node:os";
import { S3Client } from "@aws-sdk/client-s3";
import { getProfileName, loadSharedConfigFiles } from "@smithy/core/config";
import { attempt } from "../../base/attempt.ts";
import { type CredentialSource, type Profile, selectCredentialSource } from "./s3Credentials.ts";
import { S3RequestError } from "./s3Errors.ts";
import type { S3Handler } from "./s3Handler.ts";
import type { S3Keys, S3Settings } from "./s3Settings.ts";

const defaultRegion = "us-east-1";

export async function createClient(
  settings: S3Settings,
  requestHandler: S3Handler,
): Promise<{ client: S3Client; region: string; credentialSource: CredentialSource | undefined }> {
  // The warning is about future versions of the SDK, which users of the bundle cannot install.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = "true";
  // The SDK fails for a user with neither this variable nor an entry in /etc/passwd. Docker gives
  // such a user the same value.
  if (attempt(homedir) === undefined) process.env.HOME = "/";

  // Keys in variables do not belong to a profile, so its endpoint must not receive their backup.
  const profile = settings.keys ? undefined : await readProfile();
  const region = settings.region ?? profile?.fields.region ?? defaultRegion;
  const endpoint = settings.endpoint ?? profile?.endpoint;
  const style = settings.addressingStyle ?? (endpoint ? "path" : "virtual");

  // Other services have regions such as my_zone, which the SDK rejects as part of a host name.
  const isForeignRegion = /_|^-|-$/.test(region);
  if (isForeignRegion && endpoint === undefined) {
    const message = `the region must be a name such as eu-west-1, but is ${JSON.stringify(region)}`;
    throw new S3RequestError("configuration", "", message);
  }

  const source = profile && selectCredentialSource(profile, requestHandler);
  const client = new S3Client({
    region: isForeignRegion ? defaultRegion : region,
    ...(endpoint && { endpoint, useDualstackEndpoint: false, useFipsEndpoint: false }),
    ignoreConfiguredEndpointUrls: true,
    forcePathStyle: style === "path",
    credentials: source?.provider ?? { ...(settings.keys as S3Keys) },
    requestHandler,
    // Many compatible services reject the newer checksums. Uploads have Content-MD5 instead.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // Many proxies reject this header.
    expectContinueHeader: false,
    // S3Bucket retries, since it must also resume downloads and know which writes were repeated.
    maxAttempts: 1,
    defaultsMode: "standard",
  });
  if (isForeignRegion) setSigningRegion(client, region);
  return { client, region, credentialSource: source };
}

function setSigningRegion({ config }: S3Client, region: string): void {
  const resolve = config.endpointProvider;
  config.endpointProvider = (parameters, context) => {
    const endpoint = resolve(parameters, context);
    for (const scheme of endpoint.properties?.authSchemes ?? []) scheme.signingRegion = region;
    return endpoint;
  };
}

async function readProfile(): Promise<Profile & { endpoint: string | undefined }> {
  const { configFile, credentialsFile } = await loadSharedConfigFiles();
  const name = getProfileName({});
  // The SDK would silently continue with another identity, such as the machine's role.
  if (name !== "default" && !(name in configFile || name in credentialsFile)) {
    const message = `AWS_PROFILE must name a profile in the AWS configuration files, but is ${JSON.stringify(name)}`;
    throw new S3RequestError("configuration", "", message);
  }

  const fields = { ...configFile[name], ...credentialsFile[name] };
  const services = configFile[`services.${fields.services}`];
  const endpoint = services?.["s3.endpoint_url"] ?? fields.endpoint_url;
  return { name, fields, endpoint };
}

// Selects the source of an S3 destination's credentials, in the order of the SDK's default chain.
import { fromHttp } from "@aws-sdk/credential-provider-http";
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import { S3RequestError } from "./s3Errors.ts";
import type { S3Handler } from "./s3Handler.ts";

export interface Profile {
  readonly name: string;
  readonly fields: Readonly<Record<string, string | undefined>>;
}

export interface CredentialSource {
  /** The name of the source in messages. It is missing if the SDK selects the source. */
  readonly name?: string;
  readonly provider: ReturnType<typeof fromIni>;
  /**
   * Makes the provider read its files again. The SDK does that only for keys with an expiry time.
   */
  readonly reload?: () => void;
}

const credentialField =
  /^(aws_access_key_id|aws_secret_access_key|role_arn|credential_process|sso_session|sso_start_url|login_session)$/;

/**
 * If a profile or a container's endpoint fails, the default chain discards the error and tries the
 * next source, which may be another identity. These two are therefore used directly.
 *
 * @throws {S3RequestError}
 */
export function selectCredentialSource(
  profile: Profile,
  requestHandler: S3Handler,
): CredentialSource {
  const { env } = process;
  const options = { clientConfig: { requestHandler } };

  if (Object.keys(profile.fields).some((field) => credentialField.test(field))) {
    const load = (): CredentialSource["provider"] => fromIni({ ...options, ignoreCache: true });
    let current = load();
    const provider: CredentialSource["provider"] = (properties) => current(properties);
    return {
      name: `the profile ${JSON.stringify(profile.name)}`,
      // Without this flag, the client would cache the result and not notice a reload.
      provider: Object.assign(provider, { memoized: true }),
      reload: () => {
        current = load();
      },
    };
  }

  if (env.AWS_WEB_IDENTITY_TOKEN_FILE) {
    if (env.AWS_ROLE_ARN) return { provider: defaultProvider(options) };
    const message = "AWS_WEB_IDENTITY_TOKEN_FILE requires AWS_ROLE_ARN";
    throw new S3RequestError("configuration", "", message);
  }

  if (env.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI || env.AWS_CONTAINER_CREDENTIALS_FULL_URI) {
    try {
      return { name: "the container's credential endpoint", provider: fromHttp() };
    } catch (cause) {
      const message =
        "AWS_CONTAINER_CREDENTIALS_FULL_URI must be an HTTPS URL, or an HTTP URL of loopback or of the agent of ECS or EKS";
      throw new S3RequestError("configuration", "", message, cause);
    }
  }

  return { provider: defaultProvider(options) };
}

// The sources of credentials, in the bundled command. Every service is a mock on loopback.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { promisify } from "node:util";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";
import { failure, listen, listing } from "./scriptedS3.ts";

const Expiration = new Date(Date.now() + 3_600_000).toISOString();
const roleOf = (AccessKeyId: string): string =>
  JSON.stringify({ AccessKeyId, SecretAccessKey: "s", Token: "t", Expiration });
const webIdentity = `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>web</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${Expiration}</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`;
const denial = "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>";
const documents: Readonly<Record<string, string>> = {
  "/container": roleOf("container"),
  "/latest/api/token": "token",
  "/latest/meta-data/iam/security-credentials/": "role",
  "/latest/meta-data/iam/security-credentials/role": roleOf("instance"),
};

/** The key and region of the last request to the bucket. */
let signedWith = "";
/** The next responses of the bucket. */
const script: RequestListener[] = [];

const server = createServer(async (request, response) => {
  const { url = "", headers } = request;
  if (url.startsWith("/backups")) {
    signedWith = `${/Credential=(\w+)\/\d+\/([\w-]+)/.exec(`${headers.authorization}`)?.slice(1)}`;
    (script.shift() ?? listing())(request, response);
  } else if (url in documents) {
    response.end(documents[url]);
  } else if ((await text(request)).includes("WebIdentityToken=valid")) {
    response.end(webIdentity);
  } else {
    response.writeHead(403).end(denial);
  }
});
const url = `http://127.0.0.1:${await listen(server)}`;

const home = tempDir();

function fileWith(name: string, content: string): string {
  writeFileSync(join(home, name), content);
  return join(home, name);
}

/** @returns the error output of `backup list`. */
function list(variables: Readonly<Record<string, string>>): Promise<string> {
  const env = {
    HOME: home,
    AWS_ENDPOINT_URL: url,
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
    ...variables,
  };
  const main = join(projectRoot, ".build/bundle/main.js");
  const args = [main, "backup", "list", "--from", "s3://backups"];
  return promisify(execFile)(process.execPath, args, { env }).then(
    () => assert.fail("the bucket is empty"),
    ({ stderr }: { stderr: string }) => stderr,
  );
}

const profile = {
  AWS_PROFILE: "p",
  AWS_CONFIG_FILE: fileWith("config", `[profile p]\nregion = eu-west-1\nendpoint_url = ${url}\n`),
  AWS_SHARED_CREDENTIALS_FILE: fileWith(
    "credentials",
    "[p]\naws_access_key_id = profile\naws_secret_access_key = s\n",
  ),
};

const roleWithToken = (token: string): Record<string, string> => ({
  AWS_ROLE_ARN: "arn:aws:iam::1:role/backup",
  AWS_WEB_IDENTITY_TOKEN_FILE: fileWith(token, token),
});

const sources: readonly {
  source: string;
  expected: string;
  variables: Readonly<Record<string, string>>;
}[] = [
  { source: "a profile", expected: "profile,eu-west-1", variables: profile },
  {
    source: "variables, which override a profile",
    expected: "id,us-east-1",
    variables: { ...profile, AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "s" },
  },
  { source: "a web identity", expected: "web,us-east-1", variables: roleWithToken("valid") },
  {
    source: "a container's role",
    expected: "container,us-east-1",
    variables: { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container` },
  },
  {
    source: "an instance's role",
    expected: "instance,us-east-1",
    variables: { AWS_EC2_METADATA_DISABLED: "false" },
  },
];

for (const { source, expected, variables } of sources) {
  test(`credentials come from ${source}`, async () => {
    assert.equal(await list(variables), "Error: s3://backups contains no backup\n");
    assert.equal(signedWith, expected);
  });
}

test("after the bucket rejects the keys of a profile, their file is read again", async () => {
  const issue = (key: string): string =>
    fileWith("renewed", `[p]\naws_access_key_id = ${key}\naws_secret_access_key = s\n`);
  const variables = { ...profile, AWS_SHARED_CREDENTIALS_FILE: issue("key0") };
  const rejections = [failure(400, "ExpiredToken"), failure(403, "InvalidAccessKeyId")];
  for (const [index, reject] of rejections.entries()) {
    const renew: RequestListener = (request, response) => {
      issue(`key${index + 1}`);
      reject(request, response);
    };
    script.push(renew, listing());
  }

  assert.equal(await list(variables), "Error: s3://backups contains no backup\n");
  assert.equal(signedWith, "key2,eu-west-1");

  script.push(failure(400, "ExpiredToken"), failure(400, "ExpiredToken"));
  assert.match(await list(variables), /responded with ExpiredToken/);
});

test("missing and rejected credentials are reported", async () => {
  assert.match(await list({}), /^Error: cannot open s3:\/\/backups: found no AWS credentials; set/);
  assert.match(
    await list(roleWithToken("old")),
    /^Error: .* cannot get AWS credentials: AccessDenied/,
  );
  assert.match(await list({ AWS_PROFILE: "typo" }), /^Error: .* AWS_PROFILE must name a profile/);
});

test("a source that fails is reported, and not replaced by the instance's role", async () => {
  const config = "[default]\nrole_arn = arn:aws:iam::1:role/backup\nsource_profile = typo\n";
  const failures = [
    [{ AWS_CONFIG_FILE: fileWith("broken", config) }, /from the profile "default": .*typo/],
    [{ AWS_WEB_IDENTITY_TOKEN_FILE: fileWith("valid", "valid") }, /requires AWS_ROLE_ARN/],
    [{ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/denied` }, /credential endpoint: .*403/],
  ] as const;

  await Promise.all(
    failures.map(async ([variables, message]) =>
      assert.match(await list({ ...variables, AWS_EC2_METADATA_DISABLED: "false" }), message),
    ),
  );
});

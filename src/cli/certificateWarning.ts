// Warns that a certificate belongs to a name, and so outlives the user of that name.
import { utf8Text } from "../base/bytes.ts";
import { credentialsPath } from "../protocol/credentials.ts";
import type { CertificateRecord } from "../server/enrollment/trustState.ts";
import type { Call } from "./command.ts";
import { connectionFlags, ownName, shellArgument } from "./output/printedCommand.ts";

/** @returns undefined if the cluster lists no valid certificate for the name, or keeps no list. */
export async function certificateWarning(
  call: Pick<Call, "cluster" | "globals" | "io" | "line">,
  name: string,
  effect: string,
): Promise<string | undefined> {
  const cluster = await call.cluster();
  if (!cluster.usesTls) return undefined;

  const timeoutMs = call.globals()["command-timeout"];
  const channel = await cluster.connect(timeoutMs);
  const request = Buffer.from(JSON.stringify({ name }));
  const certificates: readonly CertificateRecord[] = await channel
    .unary(credentialsPath("List"), request, { timeoutMs })
    .then((response) => JSON.parse(utf8Text(response)).certificates)
    .catch(() => []);

  const hasValidCertificate = certificates.some(
    (one) => one.name === name && !one.revoked && one.expiresMs > Date.now(),
  );
  if (!hasValidCertificate) return undefined;

  const { given } = call.line;
  const repeated = given.has("data-dir") ? /^data-dir$/ : /^(endpoints|cacert|cert|key|user)$/;
  const flags = connectionFlags(call.line).filter((one) =>
    repeated.test(one.slice(2, one.indexOf("="))),
  );
  const words = ["credentials", "revoke", name, ...flags].map(shellArgument);
  const revoke = [ownName(call.io.environment), ...words].join(" ");
  return `Warning: the certificates that were issued to ${name} are still valid, and ${effect}. If their holders must not have that access, run:\n  ${revoke}`;
}

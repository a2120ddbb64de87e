// `quorlet credentials list` and `quorlet credentials revoke`.
import { errorCode, errorMessage } from "../../base/builtins.ts";
import { StatusCode } from "../../base/errors.ts";
import { StartError } from "../../base/startError.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { type Json, listOf } from "../../pki/protocol.ts";
import { type CertificateRecord, isTrustState } from "../../pki/trustState.ts";
import { LocalMember } from "../../setup/localMember.ts";
import { printInfo, printWarning, table } from "../output/print.ts";
import { unreachableIn } from "./authorities.ts";
import { isRemote, withRemote } from "./remoteAccess.ts";
import type { SetupLine } from "./setupLine.ts";

type Line = SetupLine<"credentials">;

function request(line: Line, method: "List" | "Revoke", body: Json = {}): Promise<Json> {
  if (isRemote(line)) return withRemote(line, (remote) => remote.call(method, body));
  const operation = method === "List" ? "credentials-list" : "credentials-revoke";
  return new LocalMember(line.settings.text("data-dir")).request(operation, body);
}

export async function listCredentials(line: Line): Promise<void> {
  const response = await request(line, "List");
  const current = Number(response.generation);
  if (!isTrustState(response)) throw new StartError("the member sent a malformed list");

  const describeState = ({ revoked, expiresMs, generation }: CertificateRecord): string => {
    if (revoked) return "revoked";
    if (expiresMs <= Date.now()) return "expired";
    return generation < current ? "old-ca" : "valid";
  };
  const rows = response.certificates
    .toSorted((a, b) => a.name.localeCompare(b.name) || a.expiresMs - b.expiresMs)
    .map((one) => [
      one.serial,
      escapeControls(one.name) || "-",
      describeState(one),
      one.expiresMs > 0 ? new Date(one.expiresMs).toISOString().replace(".000", "") : "-",
    ]);
  printInfo(table([["SERIAL", "NAME", "STATE", "EXPIRES"], ...rows]));
}

/** @param target a user's name or a certificate's serial number. */
export async function revokeCredentials(line: Line, target: string): Promise<void> {
  const response = await request(line, "Revoke", { target }).catch((error: unknown) => {
    const code = errorCode(error);
    if (code !== StatusCode.deadlineExceeded && code !== StatusCode.unavailable) throw error;
    throw new StartError(
      `${errorMessage(error)}\nThe revocation may have taken effect, because revoking the command's own certificate ends its connection. Check with quorlet credentials list and another certificate.`,
    );
  });

  const unreachable = unreachableIn(response);
  if (response.listed === 0) {
    printWarning(`no listed certificate matches "${target}": check the spelling`);
  }
  if (response.hasMajority !== true) {
    throw new StartError(
      `the revocation is stored on less than a majority of the members: repeat the command when these respond: ${unreachable.join(", ")}`,
    );
  }

  for (const name of unreachable) {
    printWarning(`member ${name} does not respond; it applies the revocation when it reconnects`);
  }
  printInfo(
    response.isSerial === true
      ? `Certificate ${target} is revoked, together with its renewals.`
      : `All certificates issued to ${target} so far are revoked.`,
  );
  const others = listOf(response.otherNames).join(", ");
  if (others !== "") printInfo(`This also revoked the certificates that it issued to ${others}.`);
}

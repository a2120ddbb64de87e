// Derives the configuration of a member whose `init` or `join` stored only its URLs.

import { X509Certificate } from "node:crypto";
import { StartError } from "../../base/startError.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { parseDuration } from "../../base/time/duration.ts";
import { ownName } from "../../cli/output/printedCommand.ts";
import { isHttpsUrl } from "../../client/credentialDirectory.ts";
import { setupCommands } from "../../commandLine/catalog/setupCommands.ts";
import { parseServerUrl } from "../../commandLine/flags/urls.ts";
import type { Address } from "../../net/address.ts";
import { commonNameIn } from "../../net/remoteCertificate.ts";
import { backdateMs } from "../../protocol/clientTerms.ts";
import { httpsUrl, listenHost, localNames } from "../../setup/hostName.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import type { MemberConfig } from "../../setup/setupRecord.ts";
import type { DataMarker } from "../../storage/directory/markerFile.ts";

const parseUrlAddress = (url: string): Address => parseServerUrl("initial-cluster", url).address;

export async function derivedConfig(local: LocalMember, marker: DataMarker): Promise<MemberConfig> {
  const { peerUrls = [], clientUrls: advertised = [], localUrl = "" } = await local.record();
  const clientUrls = advertised.filter(isHttpsUrl);
  const [own] = marker.members;
  const [peerUrl] = peerUrls;
  const [clientUrl] = clientUrls;
  if (!own || !peerUrl || !clientUrl || !isHttpsUrl(localUrl)) {
    throw new StartError(
      `${local.pki.file("member.json")} lacks the member's https:// addresses: run its init or join command once to store them`,
    );
  }

  const certificate = new X509Certificate(local.pki.read("peer").cert);
  // The certificate has the first 64 characters of the latest name, and the marker the first name.
  const latest = commonNameIn(certificate) ?? own.name;
  const peer = parseUrlAddress(localUrl);
  // A listener on all interfaces was recorded as 127.0.0.1.
  const host = peer.host === "127.0.0.1" ? listenHost(parseUrlAddress(peerUrl).host) : peer.host;
  const names = certificate.subjectAltName?.matchAll(/(?:DNS|IP Address):([^,]+)/g) ?? [];

  return {
    flags: {
      name: own.name.slice(0, 64) === latest ? own.name : latest,
      "listen-client-urls": httpsUrl(host, parseUrlAddress(clientUrl).port),
      "listen-peer-urls": httpsUrl(host, peer.port),
      "advertise-client-urls": clientUrls.join(),
      "initial-advertise-peer-urls": peerUrls.join(),
      // A learner may be a read replica, so it is not promoted. Voters ignore this flag.
      ...(own.joined && { "read-replica": "true" }),
    },
    tlsSans: [...names].map(([, name = ""]) => name.replace(/^(0:){7}1$/, "::1")),
    certTtlMs: Date.parse(certificate.validTo) - Date.parse(certificate.validFrom) - backdateMs,
  };
}

/** Lists the restrictions that a derived configuration lacks, and the command that stores them. */
export function derivedConfigWarning(
  dataDir: string,
  { flags, tlsSans, certTtlMs }: MemberConfig,
  { members: [own] }: DataMarker,
): string {
  const first = (flag: string): Address => parseUrlAddress(flags[flag]?.split(",")[0] ?? "");
  const client = first("advertise-client-urls");
  const peer = first("initial-advertise-peer-urls");
  const names = tlsSans.filter((name) => ![peer.host, ...localNames].includes(name));
  const hasDefaultTtl = certTtlMs === parseDuration(setupCommands.init.flags["cert-ttl"].fallback);

  const words = [own?.joined ? "join" : "init", "--data-dir", dataDir, "--name", flags.name ?? ""];
  words.push("--advertise", peer.host);
  words.push("--client-port", `${client.port}`, "--peer-port", `${peer.port}`);
  if (names.length > 0) words.push("--tls-san", names.join());
  if (!hasDefaultTtl) words.push("--cert-ttl", `${certTtlMs / 1000}s`);

  return [
    `${dataDir} was set up by a release before 0.4.0, which did not store its flags.`,
    "Any access restrictions that it was started with are NOT in effect, unless this start repeats them:",
    "allowed certificate names (--client-cert-allowed-hostname, --peer-cert-allowed-cn, --peer-cert-allowed-hostname),",
    "revocation lists (--client-crl-file, --peer-crl-file), --tls-min-version, --cipher-suites, --cors, --host-whitelist,",
    `and a listener on loopback or one interface only (--listen-client-urls, by default ${flags["listen-client-urls"]}).`,
    "To restore them, stop the member and run this once, followed by your other original flags:",
    [ownName(process.env), ...words.map(shellWord)].join(" "),
  ].join(" ");
}

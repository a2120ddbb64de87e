// Likely causes of connection errors, for the `hint` field of log lines. The first match applies.
import { signedByTrustedCa } from "../../net/directIssuer.ts";
import {
  httpStatusText,
  lookupTimeoutText,
  timeoutText,
  tlsTimeoutText,
  unusedProxyTexts,
} from "../../net/errorText.ts";
import { proxyErrorText } from "../../net/proxyRules.ts";
import { tunnelErrorText } from "../../net/tunnelUrl.ts";
import { certificateTexts } from "./certificateRejection.ts";
import { refusalText, rejectionTexts } from "./rejectionText.ts";

type Hints = readonly (readonly [error: RegExp, hint: string])[];

const untrusted = /unable.to.(verify|get)|self.signed|signature.failure/i;
export const shortKey = /key too (small|weak)/;
const unverifiedClient = certificateTexts.unverified("client");
const outOfDate = /has.expired|not.yet.valid/i;
/** OpenSSL rejects some valid chains, and the second check needs the certificate's own issuer. */
const orIntermediate = "; if its root is there already, add the intermediate CA";
const renewal = "renew the certificate, or correct the system clock";

const atBothEnds: Hints = [
  [
    new RegExp(rejectionTexts.otherCluster),
    "the members belong to different clusters: --initial-cluster and --initial-cluster-token must be the same on all initial members, and a later member needs --initial-cluster-state=existing",
  ],
  [
    new RegExp(`${rejectionTexts.otherReceiver}|${rejectionTexts.otherResponder}`),
    "the peer URL leads to the wrong member: check the advertised URLs and the routes of any proxy",
  ],
  [
    new RegExp(`${refusalText(426, "")}|${rejectionTexts.notAnUpgrade}`),
    "a proxy dropped the WebSocket upgrade: it must use HTTP/1.1 and forward the Upgrade and Connection headers",
  ],
  [outOfDate, renewal],
  [shortKey, "a key of the certificate or its CAs is too short: RSA keys need 2,048 bits"],
  [
    new RegExp(signedByTrustedCa),
    "the CA file has the right CA: issue the certificate or the CA again, without the fault that the error names",
  ],
];

/** The hints for a member of `init` or `join`, which has no flags for its membership or CAs. */
const enrolled: Hints = [
  [
    new RegExp(rejectionTexts.otherCluster),
    "the members belong to different clusters, as after a recovery: stop the members of the previous cluster, move the contents of their data directories aside to keep a copy, and run quorlet join on their hosts",
  ],
  [outOfDate, renewal],
  [
    new RegExp(`${untrusted.source}|${unverifiedClient}`, "i"),
    "the members have different CAs, as after a recovery or a rotation: stop the member that has the previous CAs, move the contents of its data directory aside to keep a copy, and run quorlet join on its host",
  ],
];

const outgoing: Hints = [
  [
    new RegExp(certificateTexts.notAllowed("server")),
    "if this is the peer's or its proxy's certificate, add its name to --peer-cert-allowed-cn or --peer-cert-allowed-hostname on every member",
  ],
  [
    new RegExp(`${unverifiedClient}: INVALID_PURPOSE`),
    "this member's certificate is only valid for servers: add the extended key usage clientAuth, or set --peer-client-cert-file; if it has that usage, add its direct issuer to --peer-trusted-ca-file on the peer",
  ],
  [
    new RegExp(unverifiedClient),
    `the peer does not trust this member's CA: add it to --peer-trusted-ca-file on the peer${orIntermediate}`,
  ],
  [
    new RegExp(certificateTexts.missing("client")),
    "set --peer-cert-file and --peer-key-file on this member",
  ],
  [
    /certificate purpose/,
    "the peer's certificate must have the extended key usage serverAuth; if it does, and has an nsCertType, add its direct issuer to --peer-trusted-ca-file",
  ],
  [
    /does not match certificate's altnames/,
    "the peer's certificate must list the host of its peer URL as a subject alternative name (SAN)",
  ],
  [
    untrusted,
    `this member does not trust the peer's CA: add it to --peer-trusted-ca-file${orIntermediate}`,
  ],
  [
    /wrong version number|packet length too long/,
    "the URL requires TLS, but the peer's port does not use it",
  ],
  [
    new RegExp(tlsTimeoutText),
    "the peer's host is up: a VPN or firewall on the way may drop large packets, so check its MTU, or the peer's process is frozen",
  ],
  [
    new RegExp(Object.values(unusedProxyTexts).join("|")),
    "the peer is down, or this host can reach it only through a proxy",
  ],
  [new RegExp(lookupTimeoutText("\\S+")), "the DNS server does not respond"],
  [
    /ECONNREFUSED/,
    "the peer is not running, listens on another address, or a firewall rejects its port",
  ],
  [
    new RegExp(`${timeoutText("")}|was aborted|ETIMEDOUT|E(HOST|NET)UNREACH`),
    "the peer's host is down or overloaded, or a firewall blocks its port",
  ],
  [/ENOTFOUND|EAI_AGAIN/, "the host name in the peer URL does not resolve"],
  [new RegExp(refusalText("50[234]")), "a proxy responded that it cannot reach the peer"],
  [new RegExp(refusalText(404)), "the peer still runs etcd, or the URL's port or path is wrong"],
  [
    new RegExp(refusalText("\\d+")),
    "the response is not from a peer listener: check the URL's port and path",
  ],
  [
    /^(ws|http):.*(socket hang up|ECONNRESET)/,
    "the peer is stopping, or its port requires TLS and the URL must start with https",
  ],
];

const incoming: Hints = [
  [
    untrusted,
    `the CA of the remote certificate is not in this member's trusted CA file${orIntermediate}`,
  ],
  [
    /http request|wrong version number/,
    "this port requires TLS: the remote end must use an https URL",
  ],
  [
    new RegExp(rejectionTexts.tlsOnPlainPort),
    "use https in --listen-peer-urls, or http in the advertised peer URL",
  ],
  [
    /alert (unknown ca|bad certificate)|socket hang up/,
    "unless this was a port check, the remote end rejected this member's certificate: check its CA and subject alternative names (SAN)",
  ],
];

const joining: Hints = [
  [new RegExp(httpStatusText(503)), "the member is still starting, or a proxy cannot reach it"],
  [
    new RegExp(
      `no application protocol|certificate required|wrong version number|packet length too long|${httpStatusText("")}`,
    ),
    "the address must be the peer port of a member that init or join started, and a proxy must pass TLS through unless that member has --tunnel",
  ],
  ...outgoing,
];

type Hint = { readonly hint?: string };

function findHint(hints: Hints, error: string, isEnrolled = false): Hint {
  // These errors state their own cause, which is neither the peer nor its certificate.
  if (error.includes(tunnelErrorText) || error.includes(proxyErrorText)) return {};

  const all = [...atBothEnds, ...hints];
  if (isEnrolled) all.unshift(...enrolled);
  const hint = all.find(([pattern]) => pattern.test(error))?.[1];
  return hint === undefined ? {} : { hint };
}

export const outgoingHint = (url: string, error: string, isEnrolled?: boolean): Hint =>
  findHint(outgoing, `${url} ${error}`, isEnrolled);

export const joinHint = (error: string): Hint => findHint(joining, error);

export const incomingHint = (error: string, isEnrolled?: boolean): Hint =>
  findHint(incoming, error, isEnrolled);

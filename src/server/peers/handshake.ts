// Headers of the upgrade to a peer connection, and the reasons to reject it.
//
//   x-quorlet-protocol   supported versions: "1", or a range such as "1-2"
//   x-quorlet-level      the highest supported feature level (base/features.ts); 0 if omitted
//   x-quorlet-cluster    cluster ID, hexadecimal
//   x-quorlet-from, -to  member IDs of sender and receiver, hexadecimal
//   x-quorlet-lane       "bulk"; omitted for the main connection
//   x-quorlet-birth      optional: the sender's log ID, hexadecimal
//   x-quorlet-instance   optional: 16 random hexadecimal digits, new at each start (instances.ts)
//   x-quorlet-key        only within one process: the receiver's key (loopbackNetwork.ts)
//   x-quorlet-peer-url   the sender's peer URLs, separated by commas
//   x-quorlet-standing   optional: the sender's `Standing` with the receiver (verdict.ts); with it:
//   x-quorlet-knows      the receiver's log ID as the sender knows it, hexadecimal; 0 for none
//   x-quorlet-history    the sender's history IDs, separated by commas
//   x-quorlet-leader     "1" if the sender has a leader, otherwise "0"
//   x-quorlet-origin     where the sender's data began (verdict.ts); with it:
//   x-quorlet-unused     "1" if the sender was not forced, and has had no client's write since
//   x-quorlet-knows-etcd "1" if the sender needs the receiver's converted etcd log
//   x-quorlet-side       the sender's members, origin and revision, as a query string
//   x-quorlet-running    the names and URLs of the members that run on that side
//   x-quorlet-drill      from members of `init` and `join`: "1" in a drill, else "0"
//
// The response carries the same headers, and the dialling member validates them. A rejection gives
// its reason in x-quorlet-refused, with one of these statuses:
//
//   400  no common protocol version, an unknown lane or a malformed ID
//   403  an Origin header, a wrong key, an unknown sender, a duplicate connection, or a
//        certificate that does not match the sender's address
//   404  unknown path
//   409  the sender is known with a different log ID, so it has lost its data or was restored
//   410  the sender was removed from the cluster
//   412  a wrong cluster ID or receiver's ID, or the sender's feature level is too low
//   503  the member is starting, or disagrees with the sender but must not stop it
//
// member/agreement/verdict.ts chooses among 409, 410 and 503, and decides whether the sender stops.
// Repeated rejections for the same reason are logged at most once in ten minutes.

import { timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { type MemberId, parseHexId } from "../../base/brand.ts";
import { levelRejection, supportedLevel } from "../../base/features.ts";
import type { Greeting, Statement } from "../../member/agreement/handshakes.ts";
import { origins, standings } from "../../member/agreement/verdict.ts";
import type { PeerStatus } from "../../member/peer/link.ts";
import { tooOldAdvice } from "../../member/peer/link.ts";
import {
  formatRunningMembers,
  historyOrigins,
  memberNamesLengthMax,
  parseRunningMembers,
} from "../../protocol/historyConflict.ts";
import { refusalText, rejectionTexts } from "../rejections/rejectionText.ts";
import { instanceHeader, ownInstance } from "./instances.ts";
import {
  commonVersion,
  formatVersions,
  ownVersions,
  type ProtocolVersions,
  parseVersions,
} from "./protocolVersion.ts";

/** Path of the peer endpoint on a member's peer address. */
export const peerPath = "/quorlet/peer";
export const membersPath = "/quorlet/members";

const header = {
  protocol: "x-quorlet-protocol",
  cluster: "x-quorlet-cluster",
  from: "x-quorlet-from",
  to: "x-quorlet-to",
  key: "x-quorlet-key",
  logId: "x-quorlet-birth",
  peerUrl: "x-quorlet-peer-url",
  connectionKind: "x-quorlet-lane",
  standing: "x-quorlet-standing",
  knownLogId: "x-quorlet-knows",
  historyIds: "x-quorlet-history",
  hasLeader: "x-quorlet-leader",
  origin: "x-quorlet-origin",
  isUnused: "x-quorlet-unused",
  knowsEtcdLog: "x-quorlet-knows-etcd",
  description: "x-quorlet-side",
  running: "x-quorlet-running",
  isDrill: "x-quorlet-drill",
} as const;
/** Header that carries the reason for a rejection. */
export const rejectionHeader = "x-quorlet-refused";

export const levelHeader = "x-quorlet-level";

/** Returns 0 if the header is missing or malformed. */
export const levelIn = (headers: IncomingHttpHeaders): number => Number(headers[levelHeader]) || 0;

/** This header marks the sender as a member, which is told why its certificate was rejected. */
export const protocolHeader = header.protocol;

/** Describes an error response from a peer or a proxy. */
export function describeErrorResponse(response: IncomingMessage): string {
  const given = response.headers[rejectionHeader];
  return refusalText(response.statusCode, typeof given === "string" ? given : undefined);
}

/** The maximum length of a peer's URLs, joined by commas. A longer text is ignored. */
export const peerUrlLengthMax = 1_024;

/** The connections between two members: bulk frames never delay raft messages. */
export type PeerConnectionKind = "main" | "bulk";

const undecided = "the sender seems to belong to another history of this cluster";
export const duplicateConnection = "duplicate connection";

/** Whether a rejection is part of normal operation. */
export const isRoutine = (reason: unknown): boolean => reason === duplicateConnection;

/** A member of a cluster. */
export interface PeerIdentity {
  readonly clusterId: bigint;
  readonly id: MemberId;
  /** The random ID of the log that the member began with. It is 0 or missing if unknown. */
  readonly logId?: number;
  /** The URLs at which peers reach the member. They are missing or empty if unknown. */
  readonly peerUrls?: readonly string[];
  /** The secrets that handshakes must contain, if any. */
  readonly keys?: { readonly own: string; readonly ofPeers: ReadonlyMap<MemberId, string> };
  /** The supported protocol versions, by default those of this release. */
  readonly versions?: ProtocolVersions;
  /** The feature level that the cluster uses, by default 0. */
  readonly requiredLevel?: () => number;
  /** Without this function, the member makes no statement. */
  readonly statementFor?: (peer: MemberId) => Statement;
  /** Only members of `init` and `join` have it; see formerCluster.ts. */
  readonly formerCluster?: {
    readonly isDrill: boolean;
    onHandshake(self: PeerIdentity, headers: IncomingHttpHeaders): void;
  };
}

export interface HandshakeRejection {
  readonly kind: "refused";
  readonly status: 400 | 403 | 404 | 409 | 410 | 412 | 503;
  readonly reason: string;
}

export type HandshakeResult =
  | {
      readonly kind: "accepted";
      readonly from: MemberId;
      readonly connectionKind: PeerConnectionKind;
    }
  | HandshakeRejection;

export function handshakeHeaders(
  self: PeerIdentity,
  to: MemberId,
  connectionKind: PeerConnectionKind = "main",
): Record<string, string> {
  const headers: Record<string, string> = {
    [header.protocol]: formatVersions(self.versions ?? ownVersions),
    [levelHeader]: `${supportedLevel}`,
    [header.cluster]: self.clusterId.toString(16),
    [header.from]: self.id.toString(16),
    [header.to]: to.toString(16),
    [instanceHeader]: ownInstance.id,
  };

  const urls = self.peerUrls?.join() ?? "";
  if (self.keys) headers[header.key] = self.keys.ofPeers.get(to) ?? "";
  if (connectionKind !== "main") headers[header.connectionKind] = connectionKind;
  if (self.logId !== undefined) headers[header.logId] = self.logId.toString(16);
  if (urls !== "") headers[header.peerUrl] = urls;
  if (self.statementFor) addStatement(headers, self.statementFor(to));
  if (self.formerCluster) headers[header.isDrill] = self.formerCluster.isDrill ? "1" : "0";
  return headers;
}

function addStatement(headers: Record<string, string>, statement: Statement): void {
  headers[header.standing] = statement.standing;
  headers[header.knownLogId] = statement.knownLogId.toString(16);
  headers[header.historyIds] = statement.historyIds.join();
  headers[header.hasLeader] = statement.hasLeader ? "1" : "0";
  headers[header.origin] = statement.origin;
  headers[header.isUnused] = statement.isUnused ? "1" : "0";
  headers[header.knowsEtcdLog] = statement.knowsEtcdLog ? "1" : "0";

  const { description } = statement;
  if (description) headers[header.description] = formatDescription(description);
  if (description?.running) headers[header.running] = formatRunningMembers(description.running);
}

type Description = NonNullable<Statement["description"]>;

function formatDescription({ members, origin, revision }: Description): string {
  const fields = { members, origin: origin ?? "", revision: `${revision ?? ""}` };
  return new URLSearchParams(fields).toString();
}

function parseDescription(headers: IncomingHttpHeaders): Description | undefined {
  const text = headers[header.description];
  if (typeof text !== "string") return undefined;

  const fields = new URLSearchParams(text);
  const members = fields.get("members");
  const revision = Number(fields.get("revision"));
  if (!members || members.length > memberNamesLengthMax) return undefined;

  return {
    members,
    running: parseRunningMembers(headers[header.running]),
    origin: historyOrigins.find((one) => one === fields.get("origin")),
    revision: Number.isSafeInteger(revision) && revision > 0 ? revision : undefined,
  };
}

/** A malformed statement counts as missing, and a malformed log ID as 0. */
function parseGreeting(headers: IncomingHttpHeaders): Reported {
  const logId = parseLogId(headers[header.logId]);
  const standing = standings.find((one) => one === headers[header.standing]);
  const origin = origins.find((one) => one === headers[header.origin]);
  if (standing === undefined || origin === undefined) return { logId };

  const statement = {
    standing,
    knownLogId: parseLogId(headers[header.knownLogId]),
    historyIds: `${headers[header.historyIds]}`.match(/\b[0-9a-f]{16}\b/g) ?? [],
    hasLeader: headers[header.hasLeader] === "1",
    origin,
    // A member that has had no quorum since its restore is unused.
    isUnused: headers[header.isUnused] === "1" || standing === "restored",
    knowsEtcdLog: headers[header.knowsEtcdLog] === "1",
    description: parseDescription(headers),
  };
  return { logId, statement };
}

/** What a member of any cluster says about itself. */
export interface Introduction {
  readonly clusterId: bigint;
  readonly id: MemberId;
  readonly statement: Statement;
  readonly isDrill: boolean;
}

/** @returns undefined if a part is missing or malformed. */
export function parseIntroduction(headers: IncomingHttpHeaders): Introduction | undefined {
  const clusterId = parseHexId(headers[header.cluster]);
  const id = parseHexId(headers[header.from]);
  const { statement } = parseGreeting(headers);
  if (clusterId === undefined || id === undefined || statement === undefined) return undefined;

  return { clusterId, id, statement, isDrill: headers[header.isDrill] === "1" };
}

/** The acceptor's side: decides on a request to connect. */
export function checkHandshake(
  request: { readonly url?: string | undefined; readonly headers: IncomingHttpHeaders },
  self: PeerIdentity,
  peerStatus: DecidePeerStatus,
): HandshakeResult {
  const { url, headers } = request;
  if (url !== peerPath) return rejected(404, "no such path");
  if (headers.origin !== undefined) return rejected(403, "browsers may not join the mesh");
  const fault = checkCommonHeaders(headers, self);
  if (fault !== undefined) return fault;

  const from = parseHexId(headers[header.from]);
  if (from === undefined) return rejected(400, "the sender's id is missing or malformed");
  if (from === self.id) {
    return rejected(403, "the sender is not a member: it has the ID of this one");
  }

  const status = peerStatus(from, { ...parseGreeting(headers), peerUrls: parsePeerUrls(headers) });
  if (status === "removed") return rejected(410, "the sender was removed from the cluster");
  if (status === "logReplaced") {
    return rejected(409, "the sender lost the data directory with which it joined");
  }
  if (status === "undecided") return rejected(503, undecided);
  if (status === "unknown") return rejected(403, "the sender is not a member");

  const levelFault = checkFeatureLevel(headers, self);
  if (levelFault !== undefined) return rejected(412, levelFault);
  const connectionKind = parseConnectionKind(headers);
  if (connectionKind === undefined) return rejected(400, "unknown lane");

  return { kind: "accepted", from, connectionKind };
}

type Reported = Omit<Greeting, "statement"> & Partial<Greeting>;

/** @param reported what the member reports about itself. */
export type DecidePeerStatus = (
  id: MemberId,
  reported: Reported & { readonly peerUrls: readonly string[] },
) => PeerStatus;

const parseLogId = (text: unknown): number =>
  typeof text === "string" && /^[0-9a-f]{1,12}$/.test(text) ? Number(`0x${text}`) : 0;

/** @returns undefined for a connection kind that this release does not know. */
function parseConnectionKind(headers: IncomingHttpHeaders): PeerConnectionKind | undefined {
  const text = headers[header.connectionKind] ?? "main";
  return text === "main" || text === "bulk" ? text : undefined;
}

/** Returns the ID that the sender claims, or "" if it is missing or malformed. */
export const senderIn = (headers: IncomingHttpHeaders): string =>
  parseHexId(headers[header.from])?.toString(16) ?? "";

/** The cluster ID in hexadecimal and the peer URLs that a request names. */
export const callerIn = (
  headers: IncomingHttpHeaders,
): { readonly clusterId: string; readonly peerUrls: readonly string[] } => ({
  clusterId: parseHexId(headers[header.cluster])?.toString(16) ?? "",
  peerUrls: parsePeerUrls(headers),
});

/** Returns an empty list if one of the URLs is malformed. */
function parsePeerUrls(headers: IncomingHttpHeaders): readonly string[] {
  const text = headers[header.peerUrl];
  if (typeof text !== "string" || text.length > peerUrlLengthMax) return [];

  const urls = text.split(",");
  const urlPattern =
    /^((tunnel\+)?(https?|wss?):\/\/[^\s/,@]+(\/[\w.~/-]*)?|unixs?:\/\/[\w.-]+:\d+)$/;
  return urls.every((url) => urlPattern.test(url)) ? urls : [];
}

/** The dialler's side: reports to `peerStatus` that the expected member disagrees with this one. */
export function reportRejection(
  { statusCode, headers }: Pick<IncomingMessage, "statusCode" | "headers">,
  self: PeerIdentity,
  { peer, peerStatus }: { readonly peer: MemberId; readonly peerStatus: DecidePeerStatus },
): void {
  const isPeer =
    hasOwnKey(headers, self) &&
    headers[header.cluster] === self.clusterId.toString(16) &&
    parseHexId(headers[header.from]) === peer;
  if (!isPeer || (statusCode !== 409 && statusCode !== 410 && statusCode !== 503)) return;

  const rejection = ({ 409: "logReplaced", 410: "removed", 503: undefined } as const)[statusCode];
  peerStatus(peer, { ...parseGreeting(headers), rejection, peerUrls: [] });
}

/** Header lines by which the acceptor of a request identifies itself. */
export function responseHeaders(
  self: PeerIdentity,
  request: IncomingHttpHeaders,
): readonly string[] {
  const from = parseHexId(request[header.from]);
  // The response contains the key of the member that the sender claims to be.
  if (from === undefined || !hasOwnKey(request, self)) return [];
  return Object.entries(handshakeHeaders(self, from)).map(([name, value]) => `${name}: ${value}`);
}

/**
 * The dialler's side: checks that the expected member answered.
 * @returns the fault, if there is one.
 */
export function checkResponse(
  headers: IncomingHttpHeaders,
  self: PeerIdentity,
  { peer, peerStatus }: { readonly peer: MemberId; readonly peerStatus: DecidePeerStatus },
): string | undefined {
  const fault = checkCommonHeaders(headers, self);
  if (fault !== undefined) return fault.reason;
  if (parseHexId(headers[header.from]) !== peer) return rejectionTexts.otherResponder;

  const status = peerStatus(peer, { ...parseGreeting(headers), peerUrls: [] });
  if (status === "logReplaced") return "the peer lost the data directory with which it joined";
  if (status === "undecided") return "the peer seems to belong to another history of this cluster";
  return checkFeatureLevel(headers, self);
}

const checkFeatureLevel = (headers: IncomingHttpHeaders, self: PeerIdentity): string | undefined =>
  levelRejection(self.requiredLevel?.() ?? 0, levelIn(headers));

function checkCommonHeaders(
  headers: IncomingHttpHeaders,
  self: PeerIdentity,
): HandshakeRejection | undefined {
  if (!hasOwnKey(headers, self)) return rejected(403, "the sender belongs to another process");

  const { versions = ownVersions } = self;
  const theirs = parseVersions(headers[header.protocol]);
  if (theirs === undefined) return rejected(400, "unknown protocol version");
  if (commonVersion(versions, theirs) === undefined) {
    const own = formatVersions(versions);
    const other = formatVersions(theirs);
    const advice = theirs.max < versions.min ? `: ${tooOldAdvice}` : "";
    return rejected(
      400,
      `unknown protocol version: ${other}, this member supports ${own}${advice}`,
    );
  }

  if (headers[header.cluster] !== self.clusterId.toString(16)) {
    return rejected(412, rejectionTexts.otherCluster);
  }
  if (parseHexId(headers[header.to]) !== self.id) {
    return rejected(412, rejectionTexts.otherReceiver);
  }
  return undefined;
}

function hasOwnKey(headers: IncomingHttpHeaders, { keys }: PeerIdentity): boolean {
  if (keys === undefined) return true;

  const given = Buffer.from(`${headers[header.key]}`);
  const own = Buffer.from(keys.own);
  return given.length === own.length && timingSafeEqual(given, own);
}

const rejected = (status: HandshakeRejection["status"], reason: string): HandshakeRejection => ({
  kind: "refused",
  status,
  reason,
});

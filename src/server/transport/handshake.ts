// Headers of the upgrade to a peer connection, and the reasons to refuse it.
//
// Of two members, the one with the lower id dials, one connection for each lane, so no negotiation
// is needed. While it does not, the other one sends a request now and then (a knock): the dialler
// refuses it, but learns its address, and the refusal tells why no connection exists. TLS proves
// the identity.
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { MemberId } from "../../base/brand.ts";
import {
  commonVersion,
  ownVersions,
  type ProtocolVersions,
  parseVersions,
  versionsText,
} from "./protocolVersion.ts";

/** Path of the peer endpoint on a member's peer address. */
export const peerPath = "/quorlet/peer";

const header = {
  protocol: "x-quorlet-protocol",
  cluster: "x-quorlet-cluster",
  from: "x-quorlet-from",
  to: "x-quorlet-to",
  birth: "x-quorlet-birth",
  peerUrl: "x-quorlet-peer-url",
  lane: "x-quorlet-lane",
} as const;
/** Header that tells a refused member the reason. */
export const refusalHeader = "x-quorlet-refused";

/** Most characters of a peer's own URLs, joined by commas; a longer text is ignored. */
export const peerUrlLengthMax = 1_024;

/** The connections between two members: bulk frames never delay raft messages. */
export type PeerLane = "main" | "bulk";

/** The refusal of a knock when everything is in order. */
export const knockAnswer = "the sender is not the one who dials";

/** A member of a cluster. */
export interface PeerIdentity {
  readonly clusterId: bigint;
  readonly id: MemberId;
  /** Random number of the log that it began with; 0 or missing: unknown. */
  readonly birth?: number;
  /** URLs at which peers reach it; missing or empty: unknown. */
  readonly peerUrls?: readonly string[];
  /** Protocol versions; missing: those of this release. */
  readonly versions?: ProtocolVersions;
}

/** What this member knows about another one. */
export type PeerStanding =
  | "member"
  | "removed"
  /** A member whose log is not the one it began with: it lost what it acknowledged. */
  | "reborn"
  | "stranger";

/** Why a member has no place in the cluster any more. */
export type TurnedAway = Extract<PeerStanding, "removed" | "reborn">;

export interface HandshakeRefusal {
  readonly kind: "refused";
  readonly status: 400 | 403 | 404 | 409 | 410 | 412;
  readonly why: string;
}

export type HandshakeVerdict =
  | {
      readonly kind: "accepted";
      readonly from: MemberId;
      readonly lane: PeerLane;
      /** Protocol version: the highest that both support. */
      readonly version: number;
    }
  | HandshakeRefusal;

/** Whether `self` is the one of the two that opens the connection. */
export const dials = (self: MemberId, peer: MemberId): boolean => self < peer;

export function handshakeHeaders(
  self: PeerIdentity,
  to: MemberId,
  lane: PeerLane = "main",
): Record<string, string> {
  const urls = self.peerUrls?.join() ?? "";
  return {
    [header.protocol]: versionsText(self.versions ?? ownVersions),
    [header.cluster]: self.clusterId.toString(16),
    [header.from]: self.id.toString(16),
    [header.to]: to.toString(16),
    ...(lane === "main" ? {} : { [header.lane]: lane }),
    ...(self.birth === undefined ? {} : { [header.birth]: self.birth.toString(16) }),
    ...(urls === "" ? {} : { [header.peerUrl]: urls }),
  };
}

/** The acceptor's side: decides on a request to connect. */
export function checkHandshake(
  request: { readonly url?: string | undefined; readonly headers: IncomingHttpHeaders },
  self: PeerIdentity,
  standingOf: StandingOf,
): HandshakeVerdict {
  const { url, headers } = request;
  if (url !== peerPath) return refused(404, "no such path");
  if (headers.origin !== undefined) return refused(403, "browsers may not join the mesh");
  const fault = judgeServer(headers, self);
  if (fault !== undefined) return fault;
  const from = memberIdOf(headers[header.from]);
  if (from === undefined) return refused(400, "the sender's id is missing or malformed");
  const standing = standingOf(from, { birth: birthIn(headers), peerUrls: peerUrlsIn(headers) });
  if (standing === "removed") return refused(410, "the sender was removed from the cluster");
  if (standing === "reborn") return refused(409, "the sender lost the data that it began with");
  if (standing === "stranger") return refused(403, "the sender is not a member");
  if (!dials(from, self.id)) return refused(403, knockAnswer);
  const lane = laneIn(headers);
  if (lane === undefined) return refused(400, "unknown lane");
  return { kind: "accepted", from, lane, version: versionWith(headers, self) ?? 0 };
}

/** @param told what the member says about itself. */
export type StandingOf = (
  id: MemberId,
  told: { readonly birth: number; readonly peerUrls: readonly string[] },
) => PeerStanding;

/** 0 if the header is missing or malformed. */
function birthIn(headers: IncomingHttpHeaders): number {
  const text = headers[header.birth];
  return typeof text === "string" && /^[0-9a-f]{1,12}$/.test(text) ? Number(`0x${text}`) : 0;
}

/** @returns undefined for a lane that this release does not know. */
function laneIn(headers: IncomingHttpHeaders): PeerLane | undefined {
  const text = headers[header.lane] ?? "main";
  return text === "main" || text === "bulk" ? text : undefined;
}

/**
 * @returns the protocol version in common with the sender of these headers; undefined without one.
 */
export function versionWith(headers: IncomingHttpHeaders, self: PeerIdentity): number | undefined {
  const theirs = parseVersions(headers[header.protocol]);
  return theirs && commonVersion(self.versions ?? ownVersions, theirs);
}

/** The sender's id as it claims; "" if missing or malformed. */
export const senderIn = (headers: IncomingHttpHeaders): string =>
  memberIdOf(headers[header.from])?.toString(16) ?? "";

/** Empty if one of the URLs is malformed. */
function peerUrlsIn(headers: IncomingHttpHeaders): readonly string[] {
  const text = headers[header.peerUrl];
  if (typeof text !== "string" || text.length > peerUrlLengthMax) return [];
  const urls = text.split(",");
  return urls.every((url) => /^(https?|wss?):\/\/[^\s/,@]+$/.test(url)) ? urls : [];
}

/**
 * Reads from a refusal by a member of our own cluster whether this member has lost its place.
 * @returns undefined for any other answer.
 */
export function turnedAway(
  { statusCode, headers }: Pick<IncomingMessage, "statusCode" | "headers">,
  self: PeerIdentity,
): TurnedAway | undefined {
  if (headers[header.cluster] !== self.clusterId.toString(16)) return undefined;
  if (statusCode === 410) return "removed";
  return statusCode === 409 ? "reborn" : undefined;
}

/** Header lines by which the acceptor of a request identifies itself. */
export function answerLines(self: PeerIdentity, request: IncomingHttpHeaders): readonly string[] {
  const from = memberIdOf(request[header.from]);
  if (from === undefined) return [];
  return Object.entries(handshakeHeaders(self, from)).map(([name, value]) => `${name}: ${value}`);
}

/**
 * The dialler's side: checks that the expected member answered.
 * @returns the fault, if there is one.
 */
export function answerFault(
  headers: IncomingHttpHeaders,
  self: PeerIdentity,
  { peer, standingOf }: { readonly peer: MemberId; readonly standingOf: StandingOf },
): string | undefined {
  const fault = judgeServer(headers, self);
  if (fault !== undefined) return fault.why;
  if (memberIdOf(headers[header.from]) !== peer) return "another member answered";
  const standing = standingOf(peer, { birth: birthIn(headers), peerUrls: [] });
  return standing === "reborn" ? "the peer lost the data that it began with" : undefined;
}

function judgeServer(
  headers: IncomingHttpHeaders,
  self: PeerIdentity,
): HandshakeRefusal | undefined {
  const { versions = ownVersions } = self;
  const theirs = parseVersions(headers[header.protocol]);
  if (theirs === undefined) return refused(400, "unknown protocol version");
  if (commonVersion(versions, theirs) === undefined) {
    const [own, other] = [versionsText(versions), versionsText(theirs)];
    return refused(400, `unknown protocol version: ${other}, this member speaks ${own}`);
  }
  if (headers[header.cluster] !== self.clusterId.toString(16)) {
    return refused(412, "the cluster id is another one");
  }
  if (memberIdOf(headers[header.to]) !== self.id) return refused(412, "meant for another member");
  return undefined;
}

function memberIdOf(text: string | readonly string[] | undefined): MemberId | undefined {
  if (typeof text !== "string" || !/^[0-9a-f]{1,16}$/.test(text)) return undefined;
  return MemberId(BigInt(`0x${text}`));
}

const refused = (status: HandshakeRefusal["status"], why: string): HandshakeRefusal => ({
  kind: "refused",
  status,
  why,
});

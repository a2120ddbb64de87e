// Versions of the peer protocol (docs/internals/peer-protocol.md).
//
// Each side names the range that it supports, and both choose the highest version in common.
// Members of two releases with overlapping ranges therefore run side by side during a rolling
// upgrade.
import { peerProtocolVersion, peerProtocolVersionMin } from "../../member/peer/link.ts";

export interface ProtocolVersions {
  readonly min: number;
  readonly max: number;
}

/** The versions that this release supports. */
export const ownVersions: ProtocolVersions = {
  min: peerProtocolVersionMin,
  max: peerProtocolVersion,
};

/** Formats the versions for the header: "1-3", or "1" for a single version. */
export const formatVersions = ({ min, max }: ProtocolVersions): string =>
  min === max ? `${min}` : `${min}-${max}`;

/** @returns undefined for text that no member sends. */
export function parseVersions(text: unknown): ProtocolVersions | undefined {
  if (typeof text !== "string") return undefined;

  const [, low, high = low] = /^([1-9]\d{0,3})(?:-([1-9]\d{0,3}))?$/.exec(text) ?? [];
  const min = Number(low);
  const max = Number(high);
  return low === undefined || min > max ? undefined : { min, max };
}

/** Returns the highest version that both support, if there is one. */
export function commonVersion(one: ProtocolVersions, other: ProtocolVersions): number | undefined {
  const version = Math.min(one.max, other.max);
  return version < Math.max(one.min, other.min) ? undefined : version;
}

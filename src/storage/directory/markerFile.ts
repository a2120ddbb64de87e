// quorlet.json: the cluster and the members that own a data directory.

import path from "node:path";
import { MemberId } from "../../base/brand.ts";
import { supportedLevel } from "../../base/features.ts";
import { readJson, writeJsonFile } from "../jsonFile.ts";
import { DataDirError } from "./dataDirError.ts";

/**
 * Format 1 has LMDB's data version 1. Format 2 means that stores may have LMDB's data version 2: releases
 * that know only version 1 reject the directory instead of taking the stores for damaged.
 */
export type DataFormat = 1 | 2;
const dataFormats: readonly DataFormat[] = [1, 2];
/**
 * With a feature level above 0, the file's `format` is this plus the level, so that every earlier
 * release rejects the directory. The format of the stores is then in `storeFormat`.
 */
const levelFormatBase = 2;
/** Identifies a directory as a Quorlet data directory. */
export const markerName = "quorlet.json";

export interface DataMember {
  readonly name: string;
  readonly id: MemberId;
  /** Whether it was added to a running cluster, with an empty log. */
  readonly joined?: boolean;
  /** Whether it was removed from the cluster, and is no longer started. */
  readonly removed?: boolean;
}

/** The owner of a data directory. */
export interface DataMarker {
  /** Default: 1. */
  readonly format?: DataFormat;
  /** The feature level of the cluster (base/features.ts). Default: 0. */
  readonly featureLevel?: number;
  readonly clusterId: bigint;
  /** The members that run on this directory, in any order. */
  readonly members: readonly DataMember[];
  /**
   * All members that the cluster had when the directory was made; missing if `members` are all of
   * them, or in directories of release 0.1.0.
   */
  readonly peers?: readonly DataPeer[];
  /** The state with which the members began, if that is a part of their ids. */
  readonly begunWith?: string;
}

export interface DataPeer {
  readonly name: string;
  readonly id: MemberId;
  readonly peerUrls: readonly string[];
}

export async function readMarker(
  directory: string,
): Promise<{ readonly marker: DataMarker; readonly complete: boolean }> {
  const file = path.join(directory, markerName);
  const json = await readJson(file);
  if (json === undefined) throw new DataDirError({ kind: "damaged", file, isMissing: true });

  const found = json?.format;
  if (typeof found !== "number") throw new DataDirError({ kind: "damaged", file });
  const want = levelFormatBase + supportedLevel;
  if (found < 1 || found > want) throw new DataDirError({ kind: "format", directory, found, want });

  const featureLevel = found - levelFormatBase;
  const storeFormat = featureLevel > 0 ? json?.storeFormat : found;
  const format = dataFormats.find((one) => one === storeFormat);
  if (format === undefined) throw new DataDirError({ kind: "damaged", file });

  const clusterId = parseId(json?.clusterId);
  const members = json?.members;
  if (clusterId === undefined || !Array.isArray(members)) {
    throw new DataDirError({ kind: "damaged", file });
  }

  const marker = {
    ...(format === 2 && { format }),
    ...(featureLevel > 0 && { featureLevel }),
    clusterId,
    members: members.map((member) => readMember(file, member)),
    ...(Array.isArray(json?.peers) && { peers: json.peers.map((peer) => readPeer(file, peer)) }),
    ...(typeof json?.begunWith === "string" && { begunWith: json.begunWith }),
  };
  return { marker, complete: json?.complete === true };
}

function readPeer(file: string, peer: unknown): DataPeer {
  const { name, id } = readMember(file, peer);
  const hasUrls = typeof peer === "object" && peer !== null && "peerUrls" in peer;
  if (!hasUrls || !Array.isArray(peer.peerUrls)) throw new DataDirError({ kind: "damaged", file });
  return { name, id, peerUrls: peer.peerUrls.map(String) };
}

function readMember(file: string, member: unknown): DataMember {
  if (typeof member === "object" && member !== null && "name" in member && "id" in member) {
    const id = parseId(member.id);
    if (typeof member.name === "string" && id !== undefined) {
      const joined = "joined" in member && member.joined === true;
      const removed = "removed" in member && member.removed === true;
      const flags = { ...(joined && { joined }), ...(removed && { removed }) };
      return { name: member.name, id: MemberId(id), ...flags };
    }
  }
  throw new DataDirError({ kind: "damaged", file });
}

export async function writeMarker(
  directory: string,
  marker: DataMarker,
  complete: boolean,
): Promise<void> {
  const members = marker.members.map(({ name, id, joined, removed }) => {
    return { name, id: formatId(id), ...(joined && { joined }), ...(removed && { removed }) };
  });
  const peers = marker.peers?.map(({ name, id, peerUrls }) => ({
    name,
    id: formatId(id),
    peerUrls,
  }));
  const { format = 1, featureLevel = 0 } = marker;
  const formats =
    featureLevel > 0 ? { format: levelFormatBase + featureLevel, storeFormat: format } : { format };

  await writeJsonFile(path.join(directory, markerName), {
    ...formats,
    complete,
    clusterId: formatId(marker.clusterId),
    members,
    ...(peers && { peers }),
    ...(marker.begunWith && { begunWith: marker.begunWith }),
  });
}

export const formatId = (id: bigint): string => id.toString(16).padStart(16, "0");

function parseId(text: unknown): bigint | undefined {
  return typeof text === "string" && /^[0-9a-f]{16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}

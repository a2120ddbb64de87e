// The log ID first seen for each peer: a few lines of JSON beside log and store. It is written
// before a frame of the peer is handled, so that a peer with another log is recognized after a
// restart.
import fs from "node:fs";
import path from "node:path";
import { attempt } from "../../base/attempt.ts";
import { type MemberId, parseHexId } from "../../base/brand.ts";
import { readIfPresent } from "../jsonFile.ts";
import { syncDirectory } from "../syncDirectory.ts";
import { DataDirError, inDataDir } from "./dataDirError.ts";

export const logIdsFileName = "births.json";
/** Each member that ever joined has a line; beyond this the oldest are removed. */
const peersMax = 1_024;

export class LogIdsFile {
  readonly #file: string;
  readonly #peerLogIds: Map<MemberId, number>;

  /** @throws {DataDirError} for a file that is unreadable or damaged. */
  constructor(directory: string) {
    this.#file = path.join(directory, logIdsFileName);
    this.#peerLogIds = read(this.#file);
  }

  get(peer: MemberId): number | undefined {
    return this.#peerLogIds.get(peer);
  }

  /**
   * The change is durable on return.
   * @throws {DataDirError} if it could not be written.
   */
  set(peer: MemberId, logId: number): void {
    const peerLogIds = new Map(this.#peerLogIds).set(peer, logId);
    while (peerLogIds.size > peersMax) {
      const [oldest] = peerLogIds.keys();
      if (oldest !== undefined) peerLogIds.delete(oldest);
    }

    this.#save(peerLogIds);
    this.#peerLogIds.set(peer, logId);
  }

  #save(peerLogIds: ReadonlyMap<MemberId, number>): void {
    const json = Object.fromEntries([...peerLogIds].map(([id, first]) => [id.toString(16), first]));
    const text = `${JSON.stringify(json, undefined, 2)}\n`;
    inDataDir(path.dirname(this.#file), () => write(this.#file, text));
  }
}

function read(file: string): Map<MemberId, number> {
  const text = inDataDir(path.dirname(file), () => readIfPresent(file));
  if (text === undefined) return new Map();

  const peerLogIds = parse(text);
  if (peerLogIds === undefined) throw new DataDirError({ kind: "damaged", file });
  return peerLogIds;
}

function parse(text: string): Map<MemberId, number> | undefined {
  const json: unknown = attempt(() => JSON.parse(text));
  if (typeof json !== "object" || json === null) return undefined;

  const peerLogIds = new Map<MemberId, number>();
  for (const [text, logId] of Object.entries(json)) {
    const id = parseHexId(text);
    if (id === undefined || !Number.isSafeInteger(logId)) return undefined;
    peerLogIds.set(id, Number(logId));
  }
  return peerLogIds;
}

// Renames a temporary file, so that a power cut leaves either the old or the new file, complete.
function write(file: string, text: string): void {
  const temporary = `${file}.tmp`;
  const handle = fs.openSync(temporary, "w", 0o600);
  try {
    fs.writeFileSync(handle, text);
    fs.fsyncSync(handle);
  } finally {
    fs.closeSync(handle);
  }

  fs.renameSync(temporary, file);
  syncDirectory(path.dirname(file));
}

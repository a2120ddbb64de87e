// A PeerLink that translates messages for peers with a protocol version before 5. The other files
// of this folder hold their encodings, which never change, and nothing else imports them.
//
// A frame is translated when it is sent, for the version of the current connection, so frames that
// a member keeps or repeats are always in the current encoding. A received frame shows its encoding
// in its kind. A relayed frame is translated with its envelope at each hop, so no member needs to
// know the version of a peer to which it has no connection.
import type { MemberId } from "../../../base/brand.ts";
import type { PeerLink } from "../link.ts";
import { decodeMessage, encodeMessage, frameKind } from "../messageFrame.ts";
import type { PeerMessage } from "../messages.ts";
import { historyCodec, stateCodec } from "./agreementFrames.ts";
import { type LegacyCodec, Reader } from "./layout.ts";
import { probeCodec } from "./probeFrames.ts";
import { relayCodec } from "./relayFrames.ts";
import { changeCodec, hashCodec, leaseCodec } from "./requestFrames.ts";
import { snapshotCodec } from "./snapshotFrames.ts";
import { tokenCodec } from "./tokenFrames.ts";

/** The last protocol version that uses these encodings. */
export const legacyVersionMax = 4;

/** A frame begins with its format and its kind. */
const format = 1;
const codecsByKind = new Map<number, LegacyCodec>([
  [2, snapshotCodec],
  [3, leaseCodec],
  [4, changeCodec],
  [5, hashCodec],
  [6, probeCodec],
  [7, relayCodec],
  [8, tokenCodec],
  [9, historyCodec],
  [10, stateCodec],
]);

type VersionedLink = PeerLink & Required<Pick<PeerLink, "versionWith">>;

export class LegacyLink implements PeerLink {
  onFrame: PeerLink["onFrame"];
  readonly separatesLongFrames: boolean;
  readonly #link: VersionedLink;
  /**
   * Translations are cached, because a sender offers a chunk in every turn until it is accepted.
   */
  readonly #bulkFrames = new WeakMap<Uint8Array, Uint8Array | undefined>();

  /** Takes over `link`: sets its `onFrame` and closes it. */
  constructor(link: VersionedLink) {
    this.#link = link;
    this.separatesLongFrames = link.separatesLongFrames === true;
    link.onFrame = (from, frame) => this.onFrame?.(from, fromLegacy(frame));
  }

  send(to: MemberId, frame: Uint8Array, isLong = false): boolean {
    const bytes = frameKind(frame) !== "raft" && this.#isLegacy(to) ? toLegacy(frame) : frame;
    return bytes !== undefined && this.#link.send(to, bytes, isLong);
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    if (!this.#isLegacy(to)) return this.#link.sendBulk(to, frame);
    const bytes = this.#bulkFrames.get(frame) ?? toLegacy(frame);
    this.#bulkFrames.set(frame, bytes);
    return bytes !== undefined && this.#link.sendBulk(to, bytes);
  }

  bulkConnection(peer: MemberId): number | undefined {
    return this.#link.bulkConnection?.(peer);
  }

  receivedLongBytes(peer: MemberId): number {
    return this.#link.receivedLongBytes?.(peer) ?? 0;
  }

  connected(peer: MemberId): boolean {
    return this.#link.connected(peer);
  }

  versionWith(peer: MemberId): number {
    return this.#link.versionWith(peer);
  }

  close(): void {
    this.#link.close();
  }

  #isLegacy(peer: MemberId): boolean {
    return this.#link.versionWith(peer) <= legacyVersionMax;
  }
}

const isEnvelope = (
  message: PeerMessage,
): message is PeerMessage<"relayForward" | "relayDeliver"> =>
  message.kind === "relayForward" || message.kind === "relayDeliver";

/** @returns undefined for a message that the earlier versions lack, or a malformed one. */
function toLegacy(frame: Uint8Array, isRelayed = false): Uint8Array | undefined {
  if (frameKind(frame) === "raft") return frame;
  const message = decodeMessage(frame);
  if (message.kind === "bad" || message.kind === "unknown") return undefined;
  if (!isEnvelope(message)) return encode(message);

  const payload = isRelayed ? undefined : toLegacy(message.payload, true);
  return payload && encode({ ...message, payload });
}

function encode(message: PeerMessage): Uint8Array | undefined {
  try {
    for (const [kind, codec] of codecsByKind) {
      const parts = codec.encode(message);
      if (parts !== undefined) return Buffer.concat([Uint8Array.of(format, kind), ...parts]);
    }
  } catch {
    // A relay may receive values that the earlier encoding cannot hold.
  }
  return undefined;
}

/**
 * Translates a legacy frame.
 * @returns other frames unchanged. That includes malformed ones, which the member counts.
 */
export function fromLegacy(frame: Uint8Array, isRelayed = false): Uint8Array {
  const codec = frame[0] === format ? codecsByKind.get(frame[1] ?? 0) : undefined;
  if (codec === undefined) return frame;

  try {
    const reader = new Reader(frame.subarray(2));
    const message = codec.decode(reader);
    if (!reader.isAtEnd) return frame;
    if (!isEnvelope(message)) return encodeMessage(message);
    if (isRelayed) return frame;
    return encodeMessage({ ...message, payload: fromLegacy(message.payload, true) });
  } catch {
    return frame;
  }
}

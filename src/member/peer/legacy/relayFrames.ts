// Pings, pongs and relayed frames in protocol versions 2 to 4.
//
// The sign of a ping's time is `confirms`. Releases up to 0.4.0 never set it, and copy it into the
// pong. The lowest byte of a pong's time is `version`. Releases before 0.9.0 copy the 0 of the ping
// instead.
import { f64, flag, type LegacyCodec, memberId, oneOf, pack, Reader } from "./layout.ts";

const head = { kind: oneOf(0, "ping", "pong", "relayForward", "relayDeliver") };
const time = { ms: f64 };
/** The relayed frame follows. */
const envelope = { isLong: flag, member: memberId, logId: f64 };
/** If a pong names no version, only the one that introduced relaying is certain. */
const versionMin = 2;

const packTime = (ms: number, lowestByte: number): Buffer =>
  pack(time, { ms }).fill(lowestByte, 0, 1);

export const relayCodec: LegacyCodec = {
  encode(message) {
    switch (message.kind) {
      case "ping":
        return [
          pack(head, message),
          packTime(message.confirms ? -message.sentMs : message.sentMs, 0),
        ];
      case "pong":
        return [pack(head, message), packTime(message.sentMs, message.version)];
      case "relayForward":
      case "relayDeliver":
        return [pack(head, message), pack(envelope, message), message.payload];
      default:
        return undefined;
    }
  },

  decode(reader) {
    const { kind } = reader.read(head);
    if (kind !== "ping" && kind !== "pong") {
      return { kind, ...reader.read(envelope), payload: reader.readRest() };
    }

    const { ms } = reader.read(time);
    const sentMs = Math.abs(new Reader(packTime(ms, 0)).read(time).ms);
    if (kind === "ping") return { kind, sentMs, confirms: ms < 0 || Object.is(ms, -0) };
    return { kind, sentMs, version: pack(time, { ms })[0] || versionMin };
  },
};

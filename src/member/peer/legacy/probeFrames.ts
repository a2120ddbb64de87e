// Probes and reports in protocol versions 2 to 4. All share one layout, and later reports took the
// form of a message that the releases before them ignored.
import { type PeerMessage, paddingBytes } from "../messages.ts";
import { type LegacyCodec, oneOf, pack, u8, u32 } from "./layout.ts";

const type = oneOf(
  0,
  "probe",
  "echo",
  "largeProbe",
  "largeEcho",
  "writesStalled",
  "offer",
  "readReplica",
  "watchers",
  "indexFull",
);
/** Padding follows in a large frame. */
const layout = { type, flags: u8, sequence: u32, delay: u32 };
const Flag = { large: 1, urgent: 2, slowDisk: 4, arbiter: 8, backlog: 16 } as const;
const noDelay = 0xffff_ffff;
/** These reports take the form of echoes, with sequence numbers that no probe has. */
const diskFaultSequence = 0;
const indexLimitSequence = 0xffff_ffff;
const padding = new Uint8Array(paddingBytes);

const packFrame = (
  name: ReturnType<typeof type.read>,
  { flags = 0, sequence = 0, delay = noDelay } = {},
): readonly Uint8Array[] => [pack(layout, { type: name, flags, sequence, delay })];

export const probeCodec: LegacyCodec = {
  encode(message) {
    switch (message.kind) {
      case "probe":
        return packFrame("probe", {
          sequence: message.sequence,
          flags: message.large ? Flag.large : 0,
        });
      case "echo": {
        const { sequence, large, slowDisk, delayMs: delay = noDelay } = message;
        const flags = (large ? Flag.large : 0) | (slowDisk ? Flag.slowDisk : 0);
        return packFrame("echo", { flags, sequence, delay });
      }
      case "largeProbe":
      case "largeEcho":
        return [...packFrame(message.kind, { flags: message.urgent ? Flag.urgent : 0 }), padding];
      case "writesStalled":
      case "readReplica":
      case "indexFull":
        return packFrame(message.kind);
      case "diskFault":
        return packFrame("echo", { sequence: diskFaultSequence });
      case "indexLimit":
        return packFrame("echo", { sequence: indexLimitSequence, delay: message.limitKib });
      case "leadershipOffer":
        return packFrame("offer", { sequence: message.priority, delay: message.diskLatencyMs });
      case "arbiter":
        return packFrame("offer", { flags: Flag.arbiter });
      case "localClients":
        return packFrame("watchers");
      case "backlogSpace": {
        const { windowBytes: sequence, freeBytes: delay } = message;
        return packFrame("watchers", { flags: Flag.backlog, sequence, delay });
      }
      default:
        return undefined;
    }
  },

  decode(reader): PeerMessage {
    const { type: kind, flags, sequence, delay } = reader.read(layout);
    reader.readRest();
    const has = (name: keyof typeof Flag): boolean => (flags & Flag[name]) !== 0;
    const delayMs = delay === noDelay ? undefined : delay;

    switch (kind) {
      case "probe":
        return { kind, sequence, large: has("large") };
      case "echo":
        if (sequence === diskFaultSequence) return { kind: "diskFault" };
        if (sequence === indexLimitSequence) return { kind: "indexLimit", limitKib: delay };
        return { kind, sequence, slowDisk: has("slowDisk"), large: has("large"), delayMs };
      case "largeProbe":
      case "largeEcho":
        return { kind, urgent: has("urgent"), payload: padding };
      case "offer":
        if (has("arbiter")) return { kind: "arbiter" };
        return { kind: "leadershipOffer", priority: sequence, diskLatencyMs: delayMs ?? 0 };
      case "watchers":
        if (!has("backlog")) return { kind: "localClients" };
        return { kind: "backlogSpace", windowBytes: sequence, freeBytes: delay };
      default:
        return { kind };
    }
  },
};

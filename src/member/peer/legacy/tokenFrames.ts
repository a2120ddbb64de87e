// The exchange of join tokens and the trust state before protocol version 5: one JSON object.
import type { LegacyCodec } from "./layout.ts";

export const tokenCodec: LegacyCodec = {
  encode(message) {
    if (message.kind !== "tokens") return undefined;
    const { id, isResponse, digest, trust, tokens, head, cursor, from, to } = message;
    const changes = { head, cursor, from, to };
    return [Buffer.from(JSON.stringify({ id, isResponse, digest, trust, tokens, changes }))];
  },

  decode(reader) {
    const { changes, ...fields } = JSON.parse(reader.readRest().toString());
    const { id, isResponse, digest, trust, tokens } = fields;
    // Releases before 0.8.0 send no changes.
    const { head, cursor, from, to } = changes ?? {};
    return { kind: "tokens", id, isResponse, tokens, digest, trust, head, cursor, from, to };
  },
};

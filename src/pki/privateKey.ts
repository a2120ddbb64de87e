// Creates and encodes the keys of certificates. Clients load this too, when they renew theirs.
import { generateKeyPairSync, type KeyObject } from "node:crypto";

export const newPrivateKey = (): KeyObject =>
  generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;

export const privateKeyText = (key: KeyObject): string =>
  `${key.export({ type: "pkcs8", format: "pem" })}`;

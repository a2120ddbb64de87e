// Tokens that contain the user's name (RFC 7519), signed with a key that all members share. They
// become invalid when users or roles change; then clients have to log in again.
import {
  constants,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  timingSafeEqual,
  verify,
} from "node:crypto";
import { errAuthUnsigned } from "../../base/errors.ts";
import type { JwtMethod } from "../../base/jwtMethods.ts";
import type { Caller } from "../../state/auth/access.ts";
import type { Shown, TokenCompletion, Tokens } from "./tokens.ts";

export interface JwtOptions {
  readonly method: JwtMethod;
  /** PEM, or for HS methods the secret itself. Without it, tokens are only verified. */
  readonly privateKey?: Uint8Array | undefined;
  /** PEM. Default: derived from the private key. */
  readonly publicKey?: Uint8Array | undefined;
  readonly ttlSec: number;
  /** Current time since the epoch. */
  readonly nowMs?: () => number;
}

/** Longer tokens are refused. A user name has at most 500 bytes, so a valid token is shorter. */
const tokenCharsMax = 4_096;

/** Most tokens whose verified signature is cached. */
const knownMax = 10_000;

interface KnownToken {
  readonly caller: Caller;
  readonly endsMs: number;
}

export class JwtTokens implements Tokens {
  readonly #options: JwtOptions;
  readonly #signer: Signer;
  readonly #known = new Map<string, KnownToken>();

  /** @throws {Error} if a key is invalid or does not fit the method. */
  constructor(options: JwtOptions) {
    this.#options = options;
    this.#signer = signerOf(options);
    // Find a mismatch of the keys now, not at the first login.
    const probe = this.#signer.sign?.("probe");
    if (probe !== undefined && !this.#signer.verify("probe", probe))
      throw new Error("the public key does not belong to the private one");
  }

  issue(user: string, authRevision: number, { onToken, onRefused }: TokenCompletion): void {
    if (this.#signer.sign === undefined) {
      onRefused(errAuthUnsigned);
      return;
    }
    const { method, ttlSec } = this.#options;
    const exp = Math.floor(this.#nowMs() / 1000) + ttlSec;
    const parts = [
      { alg: method, typ: "JWT" },
      { exp, revision: authRevision, username: user },
    ];
    const said = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
    const text = said.join(".");
    onToken(`${text}.${this.#signer.sign(text).toString("base64url")}`);
  }

  callerOf(token: string): Shown {
    const known = this.#known.get(token) ?? this.#read(token);
    if (known === undefined || known.endsMs <= this.#nowMs()) return undefined;
    return known.caller;
  }

  /** Verifies the signature and caches the token if it is valid. */
  #read(token: string): KnownToken | undefined {
    const [head = "", claims = "", signature = "", more] = token.split(".", 4);
    if (token.length > tokenCharsMax || signature === "" || more !== undefined) return undefined;
    // Accept only the configured method, never the one that the token names.
    if (jsonOf(head)?.alg !== this.#options.method) return undefined;
    const isSigned = this.#signer.verify(`${head}.${claims}`, Buffer.from(signature, "base64url"));
    const said = isSigned ? jsonOf(claims) : undefined;
    const { username, revision, exp } = said ?? {};
    if (typeof username !== "string" || username === "" || typeof revision !== "number") return;
    if (typeof exp !== "number") return undefined;
    const known = { caller: { user: username, authRevision: revision }, endsMs: exp * 1000 };
    if (this.#known.size >= knownMax) this.#known.clear();
    this.#known.set(token, known);
    return known;
  }

  #nowMs(): number {
    return (this.#options.nowMs ?? Date.now)();
  }
}

interface Signer {
  readonly sign?: (text: string) => Buffer;
  readonly verify: (text: string, signature: Buffer) => boolean;
}

function signerOf({ method, privateKey, publicKey }: JwtOptions): Signer {
  const digest = method === "EdDSA" ? undefined : `sha${method.slice(2)}`;
  if (method.startsWith("HS")) return secretSigner(digest ?? "", privateKey);
  const own = privateKey && createPrivateKey(Buffer.from(privateKey));
  const open = publicKey ? createPublicKey(Buffer.from(publicKey)) : own && createPublicKey(own);
  if (open === undefined) throw new Error("there is neither a public nor a private key");
  const kind = { RS: "rsa", PS: "rsa", ES: "ec", Ed: "ed25519" }[method.slice(0, 2)];
  if (open.asymmetricKeyType !== kind) throw new Error(`${method} needs a key of kind ${kind}`);
  const keyOf = (key: KeyObject) => ({ key, ...manners[method.slice(0, 2)] });
  return {
    ...(own && { sign: (text: string) => sign(digest, Buffer.from(text), keyOf(own)) }),
    verify: (text, signature) => verify(digest, Buffer.from(text), keyOf(open), signature),
  };
}

function secretSigner(digest: string, secret: Uint8Array | undefined): Signer {
  if (secret === undefined || secret.length === 0) throw new Error("there is no secret");
  const signed = (text: string): Buffer => createHmac(digest, secret).update(text).digest();
  return {
    sign: signed,
    verify: (text, signature) => {
      const right = signed(text);
      return right.length === signature.length && timingSafeEqual(right, signature);
    },
  };
}

const manners: Readonly<Record<string, object>> = {
  PS: { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_AUTO },
  ES: { dsaEncoding: "ieee-p1363" },
};

function jsonOf(part: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(part, "base64url").toString("utf8"));
    return typeof value === "object" && value !== null ? { ...value } : undefined;
  } catch {
    return undefined;
  }
}

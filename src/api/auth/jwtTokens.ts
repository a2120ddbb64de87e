// JSON Web Tokens (RFC 7519) with etcd's claims, signed with a key that all members share.
import { constants, createPrivateKey, createPublicKey, verify } from "node:crypto";
import { attempt } from "../../base/attempt.ts";
import { errAuthUnsigned } from "../../base/errors.ts";
import type { JwtMethod } from "../../base/jwtMethods.ts";
import { loadJwt } from "../../base/libraries.ts";
import type { Caller } from "../../state/auth/caller.ts";
import type { TokenCompletion, TokenLookup, Tokens } from "./tokens.ts";

export interface JwtOptions {
  readonly method: JwtMethod;
  /** The key in PEM, or for HS methods the secret itself. Without it, tokens are only verified. */
  readonly privateKey?: Uint8Array | undefined;
  /** The key in PEM. By default, it is derived from the private key. */
  readonly publicKey?: Uint8Array | undefined;
  readonly ttlSec: number;
  /** Current time since the epoch. */
  readonly nowMs?: () => number;
}

/** Longer tokens are rejected. A user name has at most 500 bytes, so a valid token is shorter. */
const tokenCharsMax = 4_096;

/** The maximum number of tokens whose verified signature is cached. */
const verifiedTokensMax = 10_000;
/** The log has six bytes for a revision. External issuers use a huge one that never becomes old. */
const revisionMax = 2 ** 48 - 1;

interface VerifiedToken {
  readonly caller: Caller;
  readonly notBeforeMs: number;
  readonly expiresMs: number;
}

type Claims = Readonly<Record<string, unknown>>;

export class JwtTokens implements Tokens {
  readonly #options: JwtOptions;
  readonly #sign: ((claims: Claims) => string) | undefined;
  readonly #verify: (token: string) => Claims | undefined;
  readonly #verified = new Map<string, VerifiedToken>();

  /** @throws {Error} if a key is invalid or does not fit the method. */
  constructor(options: JwtOptions) {
    const { method: algorithm } = options;
    const { signing, verifying } = convertKeys(options);
    this.#options = options;

    this.#sign = signing && loadJwt().createSigner({ key: signing, algorithm, noTimestamp: true });
    this.#verify = createVerifier(algorithm, verifying);

    // Detect mismatched keys now, not at the first login.
    if (this.#sign !== undefined && this.#verify(this.#sign({})) === undefined) {
      throw new Error("pub-key does not match priv-key");
    }
  }

  issue(username: string, revision: number, { onToken, onRejected }: TokenCompletion): void {
    const exp = Math.floor(this.#nowMs() / 1000) + this.#options.ttlSec;
    if (this.#sign === undefined) onRejected(errAuthUnsigned);
    else onToken(this.#sign({ exp, revision, username }));
  }

  lookUpCaller(text: string): TokenLookup {
    const token = this.#verified.get(text) ?? this.#read(text);
    const nowMs = this.#nowMs();
    const isValid = token !== undefined && token.notBeforeMs <= nowMs && nowMs < token.expiresMs;
    return isValid ? token.caller : undefined;
  }

  /** Verifies the signature and caches the token if it is well formed. */
  #read(text: string): VerifiedToken | undefined {
    const claims = text.length > tokenCharsMax ? undefined : this.#verify(text);
    const { username, revision, nbf = 0, exp = Number.POSITIVE_INFINITY } = claims ?? {};
    if (typeof username !== "string" || username === "") return undefined;
    if (typeof revision !== "number" || revision < 0) return undefined;
    if (typeof nbf !== "number" || typeof exp !== "number") return undefined;

    const caller = { user: username, authRevision: Math.min(Math.floor(revision), revisionMax) };
    const token = { caller, notBeforeMs: nbf * 1000, expiresMs: exp * 1000 };
    if (this.#verified.size >= verifiedTokensMax) this.#verified.clear();
    this.#verified.set(text, token);
    return token;
  }

  #nowMs(): number {
    return (this.#options.nowMs ?? Date.now)();
  }
}

/** RFC 7518 ties each ES method to one curve. */
const curves: Partial<Record<JwtMethod, string>> = {
  ES256: "prime256v1",
  ES384: "secp384r1",
  ES512: "secp521r1",
};

/**
 * Converts any PEM that OpenSSL reads, including a certificate, to the forms that fast-jwt reads.
 */
function convertKeys({ method, privateKey, publicKey }: JwtOptions): {
  readonly signing: Buffer | undefined;
  readonly verifying: Buffer;
} {
  if (method.startsWith("HS")) {
    const secret = Buffer.from(privateKey ?? []);
    if (secret.length === 0) throw new Error(`${method} requires a non-empty secret in priv-key`);
    return { signing: secret, verifying: secret };
  }

  const signing = privateKey && createPrivateKey(Buffer.from(privateKey));
  const source = publicKey ? Buffer.from(publicKey) : signing;
  if (source === undefined) throw new Error(`${method} requires pub-key or priv-key`);
  const verifying = createPublicKey(source);

  const type = { RS: "rsa", PS: "rsa", ES: "ec", Ed: "ed25519" }[method.slice(0, 2)];
  if (verifying.asymmetricKeyType !== type) {
    throw new Error(`${method} requires a key of type ${type}, got ${verifying.asymmetricKeyType}`);
  }
  const curve = verifying.asymmetricKeyDetails?.namedCurve;
  if (curve !== curves[method]) {
    throw new Error(`${method} requires a key on the curve ${curves[method]}, got ${curve}`);
  }

  return {
    signing: signing && Buffer.from(signing.export({ type: "pkcs8", format: "pem" })),
    verifying: Buffer.from(verifying.export({ type: "spki", format: "pem" })),
  };
}

/** The verifier ignores `nbf` and `exp`, since these are checked at each use of a cached token. */
function createVerifier(method: JwtMethod, key: Buffer): (token: string) => Claims | undefined {
  const { TokenError } = loadJwt();
  const verifyStrictly = loadJwt().createVerifier({
    key,
    algorithms: [method],
    ignoreExpiration: true,
    ignoreNotBefore: true,
  });
  const verifyWithAnySalt = createAnySaltVerifier(method, key);

  return (token) => {
    try {
      return verifyStrictly(token);
    } catch (error) {
      const isMismatch =
        error instanceof TokenError && error.code === TokenError.codes.invalidSignature;
      if (!isMismatch || !method.startsWith("PS")) return undefined;
      // RFC 7518 fixes the length of the salt, but etcd accepts any.
      return verifyWithAnySalt(token);
    }
  };
}

/** Verifies PS signatures. */
function createAnySaltVerifier(
  method: JwtMethod,
  key: Buffer,
): (token: string) => Claims | undefined {
  const decode = loadJwt().createDecoder({ complete: true });
  const options = {
    key,
    padding: constants.RSA_PKCS1_PSS_PADDING,
    saltLength: constants.RSA_PSS_SALTLEN_AUTO,
  };
  const digest = `sha${method.slice(2)}`;

  return (token) =>
    attempt(() => {
      const { header, input, signature, payload } = decode(token);
      if (header.alg !== method || header.crit !== undefined) return undefined;
      const bytes = Buffer.from(signature, "base64url");
      return verify(digest, Buffer.from(input), options, bytes) ? payload : undefined;
    });
}

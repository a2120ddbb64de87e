// A client's TLS options, with the current contents of the files that they name.
import { quietTimer } from "../platform.ts";
import type { TlsFileOptions, TlsOptions } from "./tlsOptions.ts";

const parts = ["ca", "cert", "key"] as const;
/**
 * A certificate is renewed when a third of its lifetime remains, so several checks precede its end.
 */
const checksPerRemainder = 8;
const checkMsMin = 100;
const checkMsMax = 5_000;

export class TlsSource {
  readonly #options: TlsOptions;
  readonly #files: readonly (readonly [part: (typeof parts)[number], path: string])[];
  readonly #isRereadable: boolean;
  #current: TlsOptions;
  /** The options with which the connections were last replaced. */
  #announced: TlsOptions;

  /** @throws if a file cannot be read, and OpenSSL's errors for invalid certificates. */
  constructor({ caFile, certFile, keyFile, ...options }: TlsOptions & TlsFileOptions) {
    const { resolve } = process.getBuiltinModule("node:path");
    const { statSync } = process.getBuiltinModule("node:fs");

    const paths = { ca: caFile, cert: certFile, key: keyFile };
    this.#options = options;
    this.#files = parts.flatMap((part) => {
      const path = paths[part];
      if (path === undefined || options[part] !== undefined) return [];
      return [[part, resolve(path)] as const];
    });
    // A pipe can be read only once.
    this.#isRereadable =
      this.#files.length > 0 && this.#files.every(([, path]) => statSync(path).isFile());

    try {
      this.#current = validateTls(this.#read());
    } catch (error) {
      if (!this.#isRereadable) throw error;
      // A renewal may have replaced the files between two reads.
      this.#current = validateTls(this.#read());
    }
    this.#announced = this.#current;
  }

  /** The previous contents stay in use while the files are missing or do not match. */
  current(): TlsOptions {
    if (!this.#isRereadable) return this.#current;

    try {
      const read = this.#read();
      const hasChanged = this.#files.some(([part]) => `${read[part]}` !== `${this.#current[part]}`);
      if (hasChanged) this.#current = validateTls(read);
    } catch {
      // The next call reads them again.
    }
    return this.#current;
  }

  /**
   * Calls `onRenewed` after each change of the certificate, until the channel is closed.
   * @param onCheck is called before each check, to read other files that a renewal writes.
   */
  watch(channel: { readonly closed: boolean }, onRenewed: () => void, onCheck?: () => void): void {
    const isRenewable = this.#isRereadable && this.#files.some(([part]) => part === "cert");
    if (!isRenewable && onCheck === undefined) return;

    const { X509Certificate } = process.getBuiltinModule("node:crypto");
    const certificate = isRenewable ? new X509Certificate(`${this.#announced.cert}`) : undefined;
    const remainingMs = certificate ? Date.parse(certificate.validTo) - Date.now() : 0;
    // After the expiry, each attempt to connect reads the files.
    const delayMs = remainingMs > 0 ? remainingMs / checksPerRemainder : checkMsMax;

    const check = (): void => {
      if (channel.closed) return;
      onCheck?.();

      const previous = this.#announced;
      this.#announced = this.current();
      if (`${previous.cert}` !== `${this.#announced.cert}`) onRenewed();
      this.watch(channel, onRenewed, onCheck);
    };
    quietTimer(check, Math.min(checkMsMax, Math.max(checkMsMin, delayMs)));
  }

  #read(): TlsOptions {
    const { readFileSync } = process.getBuiltinModule("node:fs");
    const contents = this.#files.map(([part, path]) => [part, readFileSync(path)] as const);
    // A file is briefly empty while another program overwrites it, and OpenSSL would accept that.
    const empty = contents.find(([, bytes]) => bytes.length === 0);
    if (empty !== undefined) throw new Error(`the file of tls.${empty[0]} must not be empty`);
    return { ...this.#options, ...Object.fromEntries(contents) };
  }
}

function validateTls(tls: TlsOptions): TlsOptions {
  process.getBuiltinModule("node:tls").createSecureContext(tls);
  return tls;
}

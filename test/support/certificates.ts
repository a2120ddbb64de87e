// Certificates for tests, made by openssl in a folder of their own.
import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import { tempDir } from "../../bench/harness/tempDir.ts";

/** Reason to give when a test is skipped for want of openssl. */
export const noOpensslReason = "no openssl on the path";

export function hasOpenssl(): boolean {
  try {
    execFileSync("openssl", ["version"], { stdio: "pipe" });
    return true;
  } catch {
    return false;
  }
}

/** Paths of files in PEM. */
export interface Issued {
  readonly cert: string;
  readonly key: string;
}

interface IssueOptions {
  /** The signer; by default, the folder's CA. */
  readonly by?: Issued;
  /**
   * An openssl line. By default, the certificate is valid for 127.0.0.1, localhost and its name.
   */
  readonly extensions?: string;
  readonly serial?: number;
}

interface ListOptions {
  readonly by?: Issued;
  readonly revoked: readonly Issued[];
  /** The list should have been replaced years ago. */
  readonly isOld?: boolean;
}

/** One issuer and what it issues. */
export class CertificateFolder implements Disposable {
  readonly path = tempDir();
  readonly ca: Issued = this.#pair("ca");

  constructor() {
    this.openssl(
      "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=issuer",
      "-keyout",
      this.ca.key,
      "-out",
      this.ca.cert,
    );
    this.write("number", "01\n");
    this.write(
      "ca.cnf",
      "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=2\n",
    );
  }

  issue(name: string, options: IssueOptions = {}): Issued {
    const hosts = `subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:${name}`;
    const { by = this.ca, extensions = hosts } = options;
    const issued = this.#pair(name);
    this.write("extensions", `${extensions}\n`);
    this.openssl(
      "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -out request",
      "-keyout",
      issued.key,
      "-subj",
      `/CN=${name}`,
    );
    this.openssl(
      "x509 -req -in request -days 2 -extfile extensions",
      "-CA",
      by.cert,
      "-CAkey",
      by.key,
      "-out",
      issued.cert,
      ...(options.serial === undefined
        ? ["-CAcreateserial"]
        : ["-set_serial", `${options.serial}`]),
    );
    return issued;
  }

  /** An issuer that the folder's own one signed. */
  authority(name: string): Issued {
    return this.issue(name, { extensions: "basicConstraints=critical,CA:true" });
  }

  /** @returns the path of a list with these certificates. */
  revoke(...revoked: readonly Issued[]): string {
    return this.revocationList("revoked.crl", { revoked });
  }

  /** @returns the path of one issuer's list. */
  revocationList(name: string, { by = this.ca, revoked, isOld = false }: ListOptions): string {
    const authority = ["-cert", by.cert, "-keyfile", by.key];
    this.write("index", "");
    for (const { cert } of revoked) {
      this.openssl("ca -config ca.cnf", ...authority, "-revoke", cert);
    }
    const times = isOld ? " -crl_lastupdate 20200101000000Z -crl_nextupdate 20200201000000Z" : "";
    this.openssl(`ca -config ca.cnf -gencrl${times}`, ...authority, "-out", this.file(name));
    return this.file(name);
  }

  /** The path of a file in this folder. */
  file(name: string): string {
    return join(this.path, name);
  }

  /** @returns its path. */
  write(name: string, content: string | Uint8Array): string {
    writeFileSync(this.file(name), content);
    return this.file(name);
  }

  /** Runs within the folder. @param command words with spaces between them. */
  openssl(command: string, ...more: readonly string[]): void {
    // Reading the system's CAs would take four fifths of the time of signing.
    const env = { ...process.env, SSL_CERT_FILE: devNull };
    execFileSync("openssl", [...command.split(" "), ...more], {
      cwd: this.path,
      env,
      stdio: "pipe",
    });
  }

  [Symbol.dispose](): void {
    rmSync(this.path, { recursive: true, force: true });
  }

  #pair(name: string): Issued {
    return { cert: this.file(`${name}.crt`), key: this.file(`${name}.key`) };
  }
}

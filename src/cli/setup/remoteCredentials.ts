// The setup commands' connection to the client port, mainly for the methods of
// protocol/credentials.ts. This is a bundle of its own, so other modules must not recognize its
// errors with `instanceof`.

import { createPublicKey, sign, X509Certificate } from "node:crypto";
import {
  ClusterConnection,
  type ClusterSettings,
} from "../../admin/connection/clusterConnection.ts";
import { Failure } from "../../admin/failure.ts";
import { utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import {
  type CredentialsMethod,
  credentialsPath,
  provenBytes,
} from "../../protocol/credentials.ts";
import { type Json, parseFields } from "../../server/enrollment/protocol.ts";
import { newPrivateKey, privateKeyText } from "../../server/tls/issue.ts";
import { type Credentials, endpointsIn } from "../../setup/credentialFiles.ts";
import { loadClusterSettings } from "../connection/clusterSettings.ts";
import { parseGlobals } from "../globals.ts";
import { StandardOutput } from "../output/standardOutput.ts";
import { processIo } from "../processIo.ts";
import { Provisioner } from "./provisioning.ts";

/** The timeout is longer than a member needs to report that it has no quorum. */
const commandTimeout = "15s";
/** With these, another member may be able to serve the request. */
const memberFaults: readonly StatusCode[] = [
  StatusCode.unavailable,
  StatusCode.unimplemented,
  StatusCode.deadlineExceeded,
];

interface Obtained {
  readonly credentials: Credentials;
  readonly endpoints: string;
  readonly response: Json;
}

export class RemoteCredentials {
  readonly #settings: ClusterSettings;
  /** The endpoints, with the preferred one first. */
  #endpoints: readonly string[];
  #connection: ClusterConnection | undefined;

  private constructor(settings: ClusterSettings) {
    this.#settings = settings;
    this.#endpoints = settings.endpoints;
  }

  /** @param flags global flags of the client commands, or --data-dir. Variables supply the rest. */
  static async open(
    flags: ReadonlyMap<string, string>,
    environment: NodeJS.ProcessEnv,
  ): Promise<RemoteCredentials> {
    const variables = { ETCDCTL_COMMAND_TIMEOUT: commandTimeout, ...environment };
    const globals = parseGlobals(flags, variables, { isStrict: false });
    const io = processIo(new StandardOutput());
    const dataDir = flags.get("data-dir");
    const local = dataDir === undefined ? undefined : { dataDir, given: flags };
    const settings = await loadClusterSettings(globals, { tool: "quorlet", io, local });

    // `obtain` must sign with the key of the connection. The daemon opens changed files again.
    return new RemoteCredentials({ ...settings, reloadTls: undefined });
  }

  provisioner(report: (message: string) => void): Provisioner {
    this.#connection ??= new ClusterConnection({ ...this.#settings, endpoints: this.#endpoints });
    return new Provisioner(this.#connection, report);
  }

  /** @throws {EtcdError | Failure} */
  async call(method: CredentialsMethod, request: Json = {}): Promise<Json> {
    const message = Buffer.from(JSON.stringify(request));
    for (let left = this.#endpoints.length - 1; ; left--) {
      this.#connection ??= new ClusterConnection({ ...this.#settings, endpoints: this.#endpoints });
      await this.#connection.connect(this.#settings.commandTimeoutMs);
      try {
        return parseFields(utf8Text(await this.#connection.call(credentialsPath(method), message)));
      } catch (error) {
        if (!(error instanceof EtcdError && memberFaults.includes(error.code))) throw error;

        this.close();
        this.#endpoints = [...this.#endpoints.slice(1), ...this.#endpoints.slice(0, 1)];
        if (left > 0) continue;

        if (error.code !== StatusCode.unimplemented) throw error;
        throw new EtcdError(error.code, "the cluster must have been created by quorlet init");
      }
    }
  }

  /** Creates a key, and sends only its public half. */
  async obtain(method: "Renew" | "Issue", fields: Json = {}): Promise<Obtained> {
    const { key: ownKey } = this.#settings.tls;
    if (typeof ownKey !== "string") throw new Failure("--cert and --key are required");

    const key = newPrivateKey();
    const publicKey = `${createPublicKey(key).export({ type: "spki", format: "pem" })}`;
    const proof = sign("sha256", provenBytes(publicKey), ownKey).toString("base64");
    const response = await this.call(method, { ...fields, publicKey, proof });

    const cert = `${response.cert}`;
    const ca = `${response.ca}`;
    if (!new X509Certificate(cert).checkPrivateKey(key)) {
      throw new Failure("the member sent a certificate for another key");
    }

    const endpoints = endpointsIn(response);
    return { credentials: { ca, cert, key: privateKeyText(key) }, endpoints, response };
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }
}

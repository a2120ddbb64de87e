// The setup commands' connection to the client port, mainly for the methods of
// protocol/credentials.ts. This is a bundle of its own, so other modules must not recognize its
// errors with `instanceof`.

import {
  ClusterConnection,
  type ClusterSettings,
} from "../../admin/connection/clusterConnection.ts";
import { Failure } from "../../admin/failure.ts";
import { utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import { loadClusterSettings } from "../../cli/connection/clusterSettings.ts";
import { parseGlobals } from "../../cli/globals.ts";
import { processIo } from "../../cli/io/processIo.ts";
import { StandardOutput } from "../../cli/io/standardOutput.ts";
import { type Json, parseFields } from "../../pki/protocol.ts";
import { type CredentialsMethod, credentialsPath } from "../../protocol/credentials.ts";
import {
  type Obtained,
  obtainCredentials,
  renewalTimeoutMs,
} from "../../setup/credentials/renewal.ts";
import { Provisioner } from "./provisioning.ts";

/** With these, another member may be able to serve the request. */
const memberFaults: readonly StatusCode[] = [
  StatusCode.unavailable,
  StatusCode.unimplemented,
  StatusCode.deadlineExceeded,
];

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
    const variables = { ETCDCTL_COMMAND_TIMEOUT: `${renewalTimeoutMs}ms`, ...environment };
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

  async obtain(method: "Renew" | "Issue", fields: Json = {}): Promise<Obtained> {
    const { key: ownKey } = this.#settings.tls;
    if (typeof ownKey !== "string") throw new Failure("--cert and --key are required");

    return await obtainCredentials(ownKey, (request) =>
      this.call(method, { ...fields, ...request }),
    );
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }
}

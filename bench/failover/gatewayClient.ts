// A client with one address: that of the server's own gateway. Like etcd's clients by default, it
// has no keepalive, and connects again only when its connection has ended.
import { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import type { Program } from "../harness/programs.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { fetchPosition } from "../measure/position.ts";

const startMsMax = 60_000;

export class GatewayClient implements AsyncDisposable {
  readonly #gateway: Child;
  readonly #address: string;
  #connection: Promise<GrpcConnection> | undefined;

  private constructor(gateway: Child, address: string) {
    this.#gateway = gateway;
    this.#address = address;
  }

  /** Only Quorlet's gateway can follow the members. */
  static async start(program: Program, endpoints: readonly string[]): Promise<GatewayClient> {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const args = [
      "gateway",
      "start",
      `--endpoints=${endpoints.join()}`,
      `--listen-addr=${address}`,
    ];
    const gateway = new Child(
      program.kind === "etcd"
        ? { command: program.path, args }
        : { command: process.execPath, args: [program.path, ...args, "--follow"] },
    );

    try {
      await gateway.line({ pattern: /ready to proxy client requests/, timeoutMs: startMsMax });
    } catch (error) {
      await gateway.kill9();
      throw error;
    }
    return new GatewayClient(gateway, address);
  }

  /** Opens a new connection. @throws unless it leads to the member with this ID. */
  async expectMember(wanted: bigint): Promise<void> {
    await this.#disconnect();
    const { id } = await fetchPosition(await this.connect());
    if (id !== wanted) throw new Error("the gateway has chosen another member");
  }

  /** Returns the open connection, or a new one. */
  async connect(): Promise<GrpcConnection> {
    const known = this.#connection;
    const connection = await known?.catch(() => undefined);
    if (connection !== undefined && !connection.isGone) return connection;

    // Another caller may have begun to connect meanwhile.
    if (this.#connection === undefined || this.#connection === known) {
      this.#connection = GrpcConnection.open(this.#address);
    }
    return await this.#connection;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#gateway.kill9();
    await this.#disconnect();
  }

  async #disconnect(): Promise<void> {
    const connection = await this.#connection?.catch(() => undefined);
    connection?.[Symbol.dispose]();
    this.#connection = undefined;
  }
}

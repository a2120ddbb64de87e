// The second topology of the runbooks: host1 has a tunnel, and the other members are behind NAT.
import { WebSocketProxy } from "../../../support/webSocketProxy.ts";
import type { Hosts } from "./hosts.ts";

export class Tunnel implements Disposable {
  readonly #hosts: Hosts;
  readonly #address: string;
  #proxy: WebSocketProxy | undefined;

  /** @param address the test's own, in the hosts' network. */
  constructor(hosts: Hosts, address: string) {
    this.#hosts = hosts;
    this.#address = address;
  }

  get url(): string {
    return `tunnel+${this.#proxy?.url}`;
  }

  /** Closes the members' ports to all but the proxy. The rules survive the loss of a host. */
  async closePorts(members: readonly string[]): Promise<void> {
    const rules = [
      "type filter hook input priority 0",
      "iif lo accept",
      `ip saddr ${this.#address} accept`,
      "tcp dport { 2379, 2380 } reject with tcp reset",
    ];
    const script = `nft 'table ip only { chain input { ${rules.join("; ")}; }; }'`;
    await Promise.all(members.map((name) => this.#hosts.run(name, script)));
  }

  /** Opens the tunnel at a new URL, and closes the previous one. */
  async leadTo(name: string): Promise<void> {
    using _previous = this.#proxy;
    const upstream = `${this.#hosts.address(name)}:2380`;
    this.#proxy = await WebSocketProxy.start({ upstream, host: this.#address });
  }

  /** Changes the commands as "Behind a tunnel" in the recovery guide says. */
  adapt(script: string): string {
    return script
      .replace("--advertise host1", "--tunnel URL --name host1")
      .replace(/--advertise spare$/m, "--tunnel URL --name spare")
      .replaceAll("https://spare:2380", "URL")
      .replaceAll(/\bURL\b/g, this.url);
  }

  [Symbol.dispose](): void {
    this.#proxy?.[Symbol.dispose]();
  }
}

// Hosts where network namespaces may not be made: an address of the loopback each, and before each
// peer port a proxy that cuts, loses and delays. It knows the caller by the URL that the handshake
// names.
//
//   host 1 listens at 127.A.B.1, is called at 127.A.B.101 ---- proxy ---- host 2 calls
import { freePorts } from "../../../bench/harness/ports.ts";
import { DelayProxy, Link, type Route } from "../../../bench/harness/proxy.ts";
import type { Site } from "./site.ts";

/** Added to a host's number: where its proxy listens. */
const proxyOffset = 100;

export class LoopbackLab implements Site {
  readonly count: number;
  readonly #ports: readonly number[];
  readonly #subnet = `127.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 250}`;
  readonly #proxies: DelayProxy[] = [];
  /** By "from to". */
  readonly #links = new Map<string, Link>();
  /** A caller that does not identify itself is never partitioned. */
  readonly #open: Route = { forward: new Link(), back: new Link() };

  private constructor(count: number, ports: readonly number[]) {
    this.count = count;
    this.#ports = ports;
    for (const from of this.#hosts) {
      for (const to of this.#hosts) this.#links.set(`${from} ${to}`, new Link());
    }
  }

  /** @param count hosts, numbered from 1. */
  static async start(count: number): Promise<LoopbackLab> {
    const lab = new LoopbackLab(count, await freePorts(3 * count));
    try {
      for (const host of lab.#hosts) lab.#proxies.push(await lab.#proxy(host));
    } catch (error) {
      await lab[Symbol.asyncDispose]();
      throw error;
    }
    return lab;
  }

  endpoint(host: number): string {
    return `${this.#subnet}.${host}:${this.#port(host, 0)}`;
  }

  peerListenUrl(host: number): string {
    return `http://${this.#subnet}.${host}:${this.#port(host, 1)}`;
  }

  peerUrl(host: number): string {
    return `http://${this.#subnet}.${host + proxyOffset}:${this.#port(host, 2)}`;
  }

  on(_host: number, args: readonly string[]): readonly string[] {
    return args;
  }

  async cut(from: number, to: number): Promise<void> {
    this.#link(from, to).partition();
  }

  async lose(from: number, percent: number): Promise<void> {
    for (const to of this.#hosts) this.#link(from, to).lossPercent = percent;
  }

  async delay(host: number, ms: number): Promise<boolean> {
    for (const from of this.#hosts) this.#link(from, host).delayMs = ms;
    return true;
  }

  async heal(): Promise<void> {
    for (const link of this.#links.values()) {
      link.delayMs = 0;
      link.heal();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy[Symbol.asyncDispose]()));
  }

  get #hosts(): readonly number[] {
    return Array.from({ length: this.count }, (_, i) => i + 1);
  }

  #port(host: number, kind: 0 | 1 | 2): number {
    return this.#ports[3 * (host - 1) + kind] ?? 0;
  }

  #link(from: number, to: number): Link {
    const link = this.#links.get(`${from} ${to}`);
    if (link === undefined) throw new RangeError(`there is no host ${from} or ${to}`);
    return link;
  }

  #proxy(host: number): Promise<DelayProxy> {
    return DelayProxy.start({
      listenHost: `${this.#subnet}.${host + proxyOffset}`,
      listenPort: this.#port(host, 2),
      host: `${this.#subnet}.${host}`,
      port: this.#port(host, 1),
      delayMs: 0,
      routeOf: (head) => this.#routeOf(head, host),
    });
  }

  #routeOf(head: string, to: number): Route {
    const [, url] = /^x-quorlet-peer-url: (\S+)/im.exec(head) ?? [];
    const from = this.#hosts.find((host) => this.peerUrl(host) === url);
    if (from === undefined) return this.#open;
    return { forward: this.#link(from, to), back: this.#link(to, from) };
  }
}

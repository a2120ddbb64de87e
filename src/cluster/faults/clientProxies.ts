// The client proxies of a cluster, by name.
import type { Credentials } from "../../client/connection/channel.ts";
import { describe } from "../../client/numbers.ts";
import { type OptionsOf, rejectUnknownOptions } from "../../client/unknownOptions.ts";
import type { Supervisor } from "../supervisor.ts";
import { ClientProxy, type ClientProxyParts } from "./clientProxy.ts";

/** The options of `cluster.proxy`. */
export interface ProxyOptions {
  /**
   * The name that identifies the proxy in `quorlet fault`: a lowercase letter and up to 62 more
   * lowercase letters, digits or hyphens. Default: "p1", "p2" and so on.
   */
  readonly name?: string;
  /** The port for the first member. The others get the following ports. Default: free ports. */
  readonly port?: number;
}

const proxyOptions: OptionsOf<ProxyOptions> = { name: true, port: true };
const proxiesMax = 64;
/** A proxy's name must be usable as part of the name of an environment variable. */
const namePattern = /^[a-z][a-z\d-]{0,62}$/;

/** @internal */
export interface ClientProxiesParts
  extends Pick<ClientProxyParts, "supervisors" | "host" | "tls" | "applied"> {
  readonly isPaused: (member: Supervisor) => boolean;
}

/** @internal */
export class ClientProxies {
  readonly #parts: ClientProxiesParts;
  readonly #proxies = new Map<string, ClientProxy>();
  #count = 0;

  constructor(parts: ClientProxiesParts) {
    this.#parts = parts;
  }

  get all(): readonly ClientProxy[] {
    return [...this.#proxies.values()];
  }

  /**
   * @param advice a sentence to add to the error.
   * @throws {RangeError} if there is no such proxy.
   */
  find(name: string, advice?: string): ClientProxy {
    const found = this.#proxies.get(name);
    if (found !== undefined) return found;

    const names = [...this.#proxies.keys()].join(", ");
    const hint = names ? `expected one of ${names}` : "create it with 'quorlet fault proxy'";
    const message = `unknown proxy ${describe(name)}; ${hint}`;
    throw new RangeError(advice === undefined ? message : `${message}. ${advice}`);
  }

  /** @param credentials the default user of the proxy's clients. */
  async open(options: ProxyOptions = {}, credentials?: Credentials): Promise<ClientProxy> {
    if (typeof options !== "object" || options === null) {
      throw new TypeError(
        `options must be an object such as { name: "worker" }; received ${describe(options)}`,
      );
    }
    rejectUnknownOptions("proxy", options, proxyOptions);
    const { name = this.#freeName(), port = 0 } = options;
    this.#check(name, port);

    const onClose = (): void => void this.#proxies.delete(name);
    const proxy = new ClientProxy({ ...this.#parts, name, credentials, onClose });
    this.#proxies.set(name, proxy);

    const results = await Promise.allSettled(
      this.#parts.supervisors.map((member, i) => proxy.bind(member, port && port + i)),
    );
    const failure = results.find((result) => result.status === "rejected");
    if (failure === undefined) return this.#parts.applied().then(() => proxy);

    await proxy.close();
    throw failure.reason;
  }

  #freeName(): string {
    do {
      this.#count++;
    } while (this.#proxies.has(`p${this.#count}`));
    return `p${this.#count}`;
  }

  #check(name: string, port: number): void {
    const { supervisors, isPaused } = this.#parts;
    if (typeof name !== "string" || !namePattern.test(name)) {
      throw new RangeError(
        `a proxy name must be a lowercase letter and up to 62 more letters, digits or hyphens; received ${describe(name)}`,
      );
    }
    if (this.#proxies.has(name)) throw new RangeError(`proxy ${name} already exists`);
    if (this.#proxies.size >= proxiesMax) {
      throw new RangeError(`a cluster can have at most ${proxiesMax} proxies`);
    }

    const portMax = 65_536 - supervisors.length;
    if (!Number.isInteger(port) || port < 0 || port > portMax) {
      throw new RangeError(`port must be between 0 and ${portMax}; received ${describe(port)}`);
    }

    const stopped = supervisors.find((member) => member.state !== "serving" || isPaused(member));
    if (stopped !== undefined) {
      throw new RangeError(`cannot open proxy ${name} while ${stopped.name} is down or paused`);
    }
  }
}

// A program with the typed client. It repeats one activity at a time, and records its successes.
import { EtcdError } from "../../../src/base/errors.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { CallError } from "../../../src/client/callError.ts";
import { Client } from "../../../src/client/client.ts";
import { asUser } from "../../../src/client/connection/authChannel.ts";
import type { MemberConnection } from "../../../src/client/connection/memberConnection.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import {
  handshakeMsDefault,
  type TransportListener,
} from "../../../src/client/connection/transport.ts";
import { connectOver, type Platform } from "./clientSide.ts";
import { leaseTtlSec, longBytes, longKey } from "./memberSide.ts";
import type { Meter } from "./meter.ts";
import { Link } from "./network.ts";
import { credentials, type Dialler } from "./routes.ts";
import type { Activity } from "./scenario.ts";
import type { World } from "./world.ts";

/** The end of an `await using` block waits this long for the cluster. */
const scopeEndMsMax = 2_100;
const padding = " ".repeat(longBytes);

type ErrorListener = (program: Program, error: EtcdError) => void;

export class Program implements Dialler {
  readonly name: string;
  readonly platform: Platform;
  readonly link = new Link();
  readonly routeRandom: Prng;
  activity: Activity = "idle";
  /** Since when the program has waited for a success that it can expect. */
  waitingSinceMs = 0;
  /** The dials since the episode began. */
  dialCount = 0;
  /** Whether it has lost its last connection, and so accepts any cluster. */
  hasLostAll = false;
  /** Whether its route has led it to another cluster. It is not checked from then on. */
  hasLeft = false;
  /** The numbers of the puts that must never be applied. */
  readonly rejectedPuts = new Set<number>();
  /** The highest number of an applied put. */
  appliedPut = 0;

  readonly #world: World;
  readonly #onError: ErrorListener;
  readonly #meter: Meter;
  readonly #client: Client;
  readonly #connections = new Set<MemberConnection>();
  #random: Prng;
  #work = new AbortController();
  #running: Promise<void> = Promise.resolve();
  #lastPut = 0;

  constructor(world: World, name: string, platform: Platform, onError: ErrorListener) {
    this.#onError = onError;
    this.#world = world;
    this.#random = world.createRandom();
    this.#meter = world.createMeter(platform, "idle");
    this.routeRandom = world.createRandom();
    this.name = name;
    this.platform = platform;

    const channel = new SocketChannel(world.routes.urls, (url, to) => this.#dial(url, to));
    this.#client = new Client(asUser(channel, world.scenario.needsLogin ? credentials : {}));
  }

  get isConnected(): boolean {
    return [...this.#connections].some(({ wasOpen }) => wasOpen);
  }

  onMisrouted(): void {
    this.restartWait();
  }

  onSuccess(): void {
    this.#meter.onSuccess();
    this.restartWait();
  }

  restartWait(): void {
    this.waitingSinceMs = this.#world.time.nowMs;
  }

  begin(activity: Activity): void {
    this.#work.abort();
    this.#work = new AbortController();
    this.#random = this.#world.createRandom();
    this.#meter.split({ activity });
    this.activity = activity;
    this.restartWait();

    const { signal } = this.#work;
    this.#running = this.#running.then(() => this.#repeat(activity, signal));
  }

  #dial(url: string, listener: TransportListener): void {
    const { time, routes } = this.#world;
    this.dialCount++;
    this.#meter.onDial();
    this.#world.log(`${this.name} dials ${url}`);

    const connection = listener as MemberConnection;
    const socket = routes.connect(url, connection.firstAddress, this);
    this.#connections.add(connection);
    connection.signal.addEventListener("abort", () => {
      this.#connections.delete(connection);
      const isLost = connection.wasOpen && connection.closeReason !== "";
      const hasOther = routes.urls.length > 1 && this.isConnected;
      if (isLost && !hasOther) this.hasLostAll = true;
    });

    const { name: owner, platform } = this;
    connectOver(socket, listener, { time, owner, platform, timeoutMs: handshakeMsDefault });
  }

  async #repeat(activity: Activity, signal: AbortSignal): Promise<void> {
    const world = this.#world;

    while (!signal.aborted && activity !== "idle") {
      try {
        if (activity === "reading") await this.#read(signal);
        else if (activity === "writing") await this.#write(signal);
        else if (activity === "watching") await this.#watch(signal);
        else await this.#holdLease(signal);
      } catch (error) {
        if (!(error instanceof EtcdError)) {
          world.fail("simulator", `${error}`);
          return;
        }
        if (signal.aborted) return;

        world.log(`${this.name} (${activity}): ${error.message}`);
        this.#meter.onFailure();
        this.#onError(this, error);
      }
      await world.time.sleep(world.pauseMs * (0.5 + this.#random.integer(100) / 100));
    }
  }

  get #isNextLong(): boolean {
    return this.#world.network.hasLongMessages && this.#random.oneIn(4);
  }

  async #read(signal: AbortSignal): Promise<void> {
    await this.#client.get(this.#isNextLong ? longKey : "short", { signal });
    this.onSuccess();
  }

  async #write(signal: AbortSignal): Promise<void> {
    this.#lastPut++;
    const number = this.#lastPut;

    try {
      const value = this.#isNextLong ? `${number}${padding}` : `${number}`;
      await this.#client.put(this.name, value, { signal });
    } catch (error) {
      if (error instanceof CallError && !error.maybeApplied) {
        this.rejectedPuts.add(number);
        if (this.appliedPut === number) this.#world.fail("Order", `${error.message}, but applied`);
      }
      throw error;
    }
    this.onSuccess();
  }

  async #watch(signal: AbortSignal): Promise<void> {
    let expected = this.#world.routes.cluster.revision + 1;

    for await (const { pair } of this.#client.watch("watched", { from: expected, signal })) {
      if (pair.modRevision !== expected && !this.hasLeft) {
        this.#world.fail("Order", `${this.name} got ${pair.modRevision} instead of ${expected}`);
      }
      expected++;
      this.onSuccess();
    }
  }

  /** The members report the renewals. */
  async #holdLease(signal: AbortSignal): Promise<void> {
    const { time } = this.#world;
    const lease = await this.#client.lease({ ttl: leaseTtlSec, signal });

    await new Promise<void>((resolve) => {
      signal.addEventListener("abort", () => resolve());
      lease.lost.addEventListener("abort", () => resolve());
      time.after(signal.aborted ? 0 : this.#random.integer(30_000), resolve);
    });
    if (lease.lost.aborted) throw lease.lost.reason;

    const fail = (reason: unknown): void =>
      this.#world.fail("Progress", `the scope of the lease of ${this.name} ${reason}`);
    const timer = time.after(scopeEndMsMax, () => fail("does not end"));
    await lease[Symbol.asyncDispose]().catch((error) => fail(`ends with ${error}`));
    timer.run = undefined;
  }
}

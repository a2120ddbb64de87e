// What the responses on one connection have shown about its member's ability to serve.
import { realTime } from "../platform.ts";
import { checkMember, completesRead, type TestedConnection } from "./serviceTest.ts";
import { type Finding, maySucceedElsewhere } from "./verdict.ts";

interface ObservedConnection extends TestedConnection {
  readonly signal: AbortSignal;
  readonly announcesLead: boolean;
  readonly liveness: { readonly activityMs: number };
}

interface HealthHooks {
  onUnhealthy(): void;
  onSuspect(): void;
}

export class MemberHealth {
  /**
   * 0: the member reported that it has no leader; 1: it has reported nothing; 2: it reported that it
   * serves calls.
   */
  readiness: 0 | 1 | 2 = 1;
  /** When a request last failed because the member was unhealthy. */
  failedAtMs: number | undefined;
  /**
   * The number of the pool's checks in which another member led while this one reported no leader.
   * It is undefined unless this member reports no leader.
   */
  leaderlessChecks: number | undefined;
  /** Whether the member has shown a sign that it cannot serve, since it was last known to. */
  isSuspect = false;
  /** Whether that sign was a lack of space, which the whole cluster may share. */
  wasOutOfSpace = false;
  /** Whether a proxy has denied a probe. Its responses would hide the silence of its member. */
  wasProbeDenied = false;
  /** Whether a proxy has responded to the last call in the place of its member. */
  lacksMember = false;

  readonly #connection: ObservedConnection;
  readonly #hooks: HealthHooks;
  #lastReadMs = Number.NEGATIVE_INFINITY;
  #isInquiring = false;

  constructor(connection: ObservedConnection, hooks: HealthHooks) {
    this.#connection = connection;
    this.#hooks = hooks;
  }

  /**
   * When the member has last shown that no other one would be faster. A known leader shows it with
   * any response, and another member with a linearizable read.
   */
  get keptUpMs(): number {
    return this.#connection.announcesLead ? this.#connection.liveness.activityMs : this.#lastReadMs;
  }

  /** Gives the member a chance to renew `keptUpMs`. */
  async inquire(): Promise<void> {
    if (this.#isInquiring) return;
    this.#isInquiring = true;

    const startMs = realTime.nowMs();
    if (this.#connection.announcesLead) await this.probe();
    else if (await completesRead(this.#connection.probes)) this.#lastReadMs = startMs;
    this.#isInquiring = false;
  }

  /** Makes the member suspect if it cannot serve. */
  async probe(): Promise<void> {
    this.onProbed(await checkMember(this.#connection));
  }

  /** Records that the member has served a request that needs a quorum. */
  markServing(): void {
    this.isSuspect = false;
    this.wasOutOfSpace = false;
    this.failedAtMs = undefined;
    this.readiness = 2;
  }

  /** @param atMs undefined clears the failure. */
  markFailed(atMs: number | undefined): void {
    this.failedAtMs = atMs;
  }

  /** @returns the new value of `leaderlessChecks`. */
  countLeaderlessCheck(): number {
    this.leaderlessChecks = (this.leaderlessChecks ?? 0) + 1;
    return this.leaderlessChecks;
  }

  onResponse(): void {
    this.lacksMember = false;
    // Members that use gRPC never report that they have a leader again.
    if (this.readiness === 0) this.readiness = 1;
  }

  onFailure(finding: Finding): void {
    this.lacksMember = finding.verdict === "rejects" && finding.cause === "proxy";
    if (finding.cause === "no leader") this.readiness = 0;
    if (maySucceedElsewhere(finding)) this.#onFault();
    if (finding.cause === "no space") {
      this.wasOutOfSpace = true;
      this.#suspect();
    }
  }

  onProbed({ verdict, cause }: Finding): void {
    this.wasProbeDenied ||= verdict === "unknown" && cause === "proxy";
    if (verdict !== "rejects" || this.#connection.signal.aborted) return;

    // The other members may lack a leader or space too, so these alone must not end the streams.
    if (cause === "no leader" || cause === "disk full") this.#suspect();
    else this.#onFault();
  }

  onLeader(leader: bigint, hadNoLeader: boolean): void {
    this.readiness = 2;
    this.leaderlessChecks = leader === 0n ? (this.leaderlessChecks ?? 0) : undefined;
    if (leader === 0n) this.#suspect();
    else if (hadNoLeader) this.isSuspect = false;
  }

  #suspect(): void {
    this.isSuspect = true;
    this.#hooks.onSuspect();
  }

  #onFault(): void {
    this.#hooks.onUnhealthy();
    this.#suspect();
  }
}

// The properties of the gateway that its log, its readiness and its plain clients show.
import { replacementMs } from "./faults.ts";
import { startShortRequests, startStockClient } from "./plainClients.ts";
import { type Episode, isRestore } from "./scenario.ts";
import type { World } from "./world.ts";

/** The gateway avoids a member after this time, or 9 s later if it only fails to complete reads. */
const gatewayMsMax = 5_000;

export class GatewayCheckers {
  readonly #world: World;
  #episode: Episode | undefined;
  #faultMs = 0;
  #stockSuccessMs = 0;
  /** It is unready for a tick when it begins to follow a restored cluster. */
  #wasUnready = false;
  #shortRequests = { served: 0, rejected: 0, unanswered: 0 };

  constructor(world: World) {
    this.#world = world;

    startShortRequests(world, (outcome) => {
      if (world.time.nowMs - this.#faultMs > this.#waitMsMax) this.#shortRequests[outcome]++;
    });
    if (world.isObserved) {
      startStockClient(world, () => {
        this.#stockSuccessMs = world.time.nowMs;
      });
    }
  }

  get #waitMsMax(): number {
    const episode = this.#episode;
    // An earlier fault makes the gateway more patient.
    let waitMsMax = gatewayMsMax + (episode === this.#world.scenario.episodes[0] ? 0 : 10_000);
    if (episode?.fault === "behind") waitMsMax += 9_000;
    if (isRestore(episode?.fault)) waitMsMax += replacementMs;
    // A login delays a check. At a member that is cut off, it lasts until its timeout.
    const loginMs = episode?.fault === "cutOff" ? 12_000 : 1_000;
    if (this.#world.scenario.tokensExpire) waitMsMax += loginMs;
    return waitMsMax;
  }

  /** Whether a fault lasts during which some member accepts writes. */
  get #isServiceExpected(): boolean {
    const fault = this.#episode?.fault;
    return fault !== undefined && fault !== "quorumLost" && fault !== "allDisksFull";
  }

  onFault(episode: Episode): void {
    this.#episode = episode;
    this.#faultMs = this.#world.time.nowMs;
    this.#stockSuccessMs = this.#faultMs;
    this.#shortRequests = { served: 0, rejected: 0, unanswered: 0 };
  }

  onHealed(): void {
    if (this.#isServiceExpected) this.#checkShortRequests();
    this.#episode = undefined;
  }

  check(isCalm: boolean): void {
    const world = this.#world;
    const { gatewayLog, tracker } = world.routes;

    const blame = gatewayLog.find((line) => /has failed|cannot serve/.test(line));
    if (isCalm && blame !== undefined) world.fail("Calm", `without a fault, ${blame}`);

    const waitedMs = world.time.nowMs - this.#stockSuccessMs;
    // Only a keepalive of the client would end a connection to a host that has disappeared.
    const isHelpless = this.#episode?.fault === "restoredAfterSilence";
    if (world.isObserved && this.#isServiceExpected && !isHelpless && waitedMs > this.#waitMsMax) {
      world.fail("Progress", `a client without failover has waited for ${waitedMs | 0} ms`);
    }

    // A check of such a host lasts until its timeout.
    const settlingMs = this.#waitMsMax + (isHelpless ? 10_000 : 0);
    const isSettled = world.time.nowMs - this.#faultMs > settlingMs;
    const servesReads = this.#episode !== undefined && this.#episode.fault !== "quorumLost";
    const isUnready = isSettled && servesReads && tracker?.view.isReady === false;
    if (isUnready && this.#wasUnready) {
      world.fail("Progress", "the gateway is not ready, although the cluster serves reads");
    }
    this.#wasUnready = isUnready;
  }

  #checkShortRequests(): void {
    const { served, rejected, unanswered } = this.#shortRequests;
    const total = served + rejected + unanswered;

    // Without checks, the gateway rotates among the members that respond.
    const isAcceptable = this.#world.isObserved
      ? served === total
      : unanswered <= 2 && (total < 10 || served >= total / 4);
    if (!isAcceptable) {
      const outcomes = `${rejected} were rejected and ${unanswered} had no response`;
      this.#world.fail("Progress", `of ${total} new clients of the gateway, ${outcomes}`);
    }
  }
}

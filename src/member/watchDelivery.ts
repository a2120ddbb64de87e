// Runs the watch hub within the member's turns. It sends new events, lets lagging watchers catch up
// in the background, and rechecks permissions before any event after a change of users or roles.

import { messageBytesMax } from "../base/requestLimits.ts";
import type { Task } from "../base/task.ts";
import { encodeEvent } from "../protocol/proto/watchCodec.ts";
import type { AuthState } from "../state/auth/authState.ts";
import { WatchHub } from "../state/watch/hub.ts";
import type { MemberContext } from "./context.ts";
import type { Job } from "./scheduler.ts";
import { compactionDelayMsMax } from "./store/historyTasks.ts";
import type { LocalClients } from "./turn/localClients.ts";

export class WatchDelivery {
  readonly hub: WatchHub;
  readonly #context: MemberContext;
  readonly #localClients: LocalClients;
  readonly #catchUp: Job;
  /** The users and roles against which the watchers were last checked. */
  #checkedAuth: AuthState;
  #checkedAuthChangeCount = 0;

  constructor(context: MemberContext, localClients: LocalClients) {
    const { settings, limits, ports, state, scheduler } = context;
    const { tickMs } = settings.timing;
    this.#context = context;
    this.#localClients = localClients;
    this.#checkedAuth = state.current.auth;
    this.#catchUp = scheduler.job(() => this.#catchUpWatchers(), { servesClients: true });

    this.hub = new WatchHub({
      store: state.current.store,
      encode: encodeEvent,
      random: ports.random,
      wake: ports.requestTurn,
      progressTicks: Math.max(1, Math.round(settings.watchProgressMs / tickMs)),
      stalledTicksMax: compactionDelayMsMax / tickMs,
      fragmentBytesMax: messageBytesMax(settings.requests),
      memoryLimits: limits,
      ...settings.thresholds.watch,
    });
    this.hub.beforeSending = () => this.#reauthorize();
    state.onReplaced(({ store }) => this.hub.rebind(store));
  }

  /** Sends the events of the entries that this turn has applied. */
  turn(): void {
    if (this.hub.watcherCount === 0) {
      this.hub.deliver();
    } else {
      this.#send("deliver");
      this.#localClients.report();
    }
    if (this.hub.isCatchingUp) this.#catchUp.start();
  }

  *#catchUpWatchers(): Task {
    while (this.hub.isCatchingUp) {
      this.#send("turn");
      yield;
    }
  }

  #send(method: "deliver" | "turn"): void {
    const { times, counters } = this.#context;
    const { eventCount } = this.hub;
    const startMs = times.nowMs();
    if (method === "turn") this.hub.turn(this.#context.scheduler.hasTime);
    else this.hub.deliver();

    const sent = this.hub.eventCount - eventCount;
    if (sent > 0) counters.requests.onEventsSent(sent, times.nowMs() - startMs);
  }

  #reauthorize(): void {
    const { auth } = this.#context.state.current;
    if (auth === this.#checkedAuth && auth.changeCount === this.#checkedAuthChangeCount) return;
    this.#checkedAuth = auth;
    this.#checkedAuthChangeCount = auth.changeCount;
    this.hub.reauthorize();
  }
}

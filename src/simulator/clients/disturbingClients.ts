// Clients that must not delay others: one floods a member with large puts, half of them with
// `ignore_value`, one takes all memory for watchers, and one stops reading the response to a range.

import { Headers } from "../../api/header.ts";
import { KvService } from "../../api/kv/kv.ts";
import { emptyBytes } from "../../base/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { encodePutRequest, encodeRangeRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { WatchSink } from "../../state/watch/stream.ts";
import { copiedKey, copiedValue } from "../checkers/copies.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { callHandler } from "./handlerCall.ts";
import { kvPaths, putRequest, rangeRequestAt } from "./requests.ts";

const burstPuts = 12;
const burstGapUs = 400_000;

const put = encodePutRequest(new Writer(), putRequest(copiedKey, copiedValue, false));
const copy = encodePutRequest(new Writer(), {
  ...putRequest(copiedKey, "", false),
  ignoreValue: true,
});
const range = encodeRangeRequest(
  new Writer(),
  rangeRequestAt(Buffer.from(copiedKey), Buffer.from(`${copiedKey}~`), 0),
);
const wants = { prevKv: false, noPut: false, noDelete: false, fragment: false, progress: false };

export class DisturbingClients {
  readonly #world: World;
  /** Incrementing this number ends the repeating puts. */
  #generation = 0;
  #paused: { readonly member: SimMember; readonly cancel: () => void } | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  /** Sends puts during the random faults. */
  begin(members: readonly SimMember[]): void {
    const { copyUs } = this.#world.config.features;
    if (copyUs > 0) this.#repeat(copyUs, members, this.#putOrCopyMany);
  }

  flood(members: readonly SimMember[]): void {
    this.#repeat(burstGapUs, members, (member) => this.burst(member));
  }

  /**
   * Creates watchers until the member, which must have a budget, rejects one. They stay until the
   * run ends.
   */
  fillWatchers(member: SimMember): void {
    const sink: WatchSink = {
      client: { user: "", address: "flooding client" },
      onEvents: () => true,
      onCompacted: () => true,
      onProgress: () => true,
      onDenied: () => this.#world.sites.count("watch.evicted"),
      onStopped: () => {},
    };

    this.#withKv(member, ({ watches }) => {
      const stream = watches.open(sink);
      for (let i = 0; ; i++) {
        const key = Buffer.from(`~${i}`);
        const id = stream.create({ key, rangeEnd: emptyBytes, start: 0, wants, id: 0 });
        if (typeof id === "string") return;
      }
    });
  }

  end(): void {
    this.#generation++;
    this.#closeReader();
  }

  burst(member: SimMember, puts = burstPuts): void {
    const { random, sites } = this.#world;
    this.#withKv(member, (service, { put: handler }) => {
      for (let i = 0; i < puts; i++) {
        const message = random.oneIn(2) ? put : copy;
        const onEnd = (error: EtcdError | undefined): void => {
          if (error === undefined && message === copy) sites.count("write.ignoreValue");
        };
        const path = kvPaths.put;
        callHandler(service, { path, handler, message, address: "flooding client", onEnd });
      }
    });
  }

  pauseReader(member: SimMember): void {
    this.#withKv(member, (service, { range: handler }) => {
      const cancel = callHandler(service, {
        path: kvPaths.range,
        handler,
        message: range,
        address: "paused reader",
        onEnd: () => {},
        delays: (wait) => wait === "part",
      });
      this.#world.sites.count("service.pausedReader");
      this.#paused = { member, cancel };
    });
  }

  #closeReader(): void {
    const paused = this.#paused;
    this.#paused = undefined;
    paused?.member.later(0, paused.cancel);
  }

  /** A member of an earlier release may put any number of copies into one batch. */
  readonly #putOrCopyMany = (member: SimMember): void => {
    this.burst(member, 1);

    const copies = this.#world.random.integer(burstPuts);
    const completion = { onOutcome: () => {}, onRejected: () => {} };
    this.#withKv(member, (service) => {
      for (let i = 0; i < copies; i++) service.propose(CommandKind.put, copy, completion);
    });
  };

  #repeat(meanUs: number, members: readonly SimMember[], act: (member: SimMember) => void): void {
    const { queue, random } = this.#world;
    const generation = this.#generation;
    queue.after(1 + random.integer(2 * meanUs), () => {
      if (generation !== this.#generation) return;
      const member = members[random.integer(members.length)];
      if (member !== undefined) act(member);
      this.#repeat(meanUs, members, act);
    });
  }

  #withKv(member: SimMember, act: (service: MemberService, kv: KvService) => void): void {
    member.request((service) =>
      act(service, new KvService(service, new Headers(service), new Writer())),
    );
  }
}

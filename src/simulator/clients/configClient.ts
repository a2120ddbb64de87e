// Changes settings and quotas through any member, and compares the use of quotas with the history.

import { features } from "../../base/features.ts";
import type { MemberService, ProposalCompletion } from "../../member/service.ts";
import { QuotaLimit, quotaRequest, settingRequest } from "../../protocol/proto/configCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { internalCaller } from "../../state/auth/access.ts";
import type { History } from "../checkers/history.ts";
import { checkQuotaUse } from "../checkers/quotas.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf, type World } from "../world.ts";
import { keysFrom } from "./operation.ts";

/**
 * Only the workload expects rejections. The other prefixes are those of leases, locks and users.
 */
const tightPrefixes = [keysFrom, `${keysFrom}0`, `${keysFrom}1`];
const loosePrefixes = ["n", "q/", "g/"];
const looseBytes = 2 ** 40;
const liftUs = 200_000;

type OnEnd = (isApplied: boolean) => void;

export class ConfigClient {
  readonly #world: World;
  readonly #history: History;
  readonly #members: readonly SimMember[];
  #isRunning = true;

  constructor(world: World, history: History, members: readonly SimMember[]) {
    this.#world = world;
    this.#history = history;
    this.#members = members;
  }

  /** Whether every member has counted all quotas, and none of them can reject a write. */
  get isSettled(): boolean {
    return this.#members.every(({ applier }) =>
      applier?.store.quotas.all.every((one) => one.isCounted && one.bytesMax === looseBytes),
    );
  }

  begin(): void {
    const { queue, random, config } = this.#world;
    if (config.features.configUs === 0) return;

    queue.after(this.#isRunning ? 1 + random.integer(2 * config.features.configUs) : liftUs, () => {
      const member = anyOf(this.#world, this.#members);
      member.request((service) => this.#act(member, service));
      this.begin();
    });
  }

  /** From now on, it only raises the limits. */
  end(): void {
    this.#isRunning = false;
  }

  set(service: MemberService, name: string, text: string, onEnd?: OnEnd): void {
    const body = settingRequest.encode(new Writer(), { name, text });
    this.#propose(service, CommandKind.setting, body, onEnd);
  }

  #act({ id, applier }: SimMember, service: MemberService): void {
    const { random, sites } = this.#world;
    if (applier === undefined) return;

    if (!this.#isRunning) {
      for (const { prefix, bytesMax } of applier.store.quotas.all) {
        if (bytesMax !== looseBytes) this.#setQuota(service, prefix, looseBytes, QuotaLimit.none);
      }
      return;
    }

    if (checkQuotaUse(id, applier, this.#history)) sites.count("prefixQuota.verified");
    if (random.oneIn(3)) this.#changeSetting(service);
    else this.#changeQuota(service);
  }

  #changeSetting(service: MemberService): void {
    const { quotaBytes } = this.#world.config.features;
    const choices = {
      retention: ["", "1s", "2s"],
      "retention-min": ["1s", "5 revisions", "30 revisions"],
      // The other clients expect NOSPACE only with this feature.
      "storage-quota": quotaBytes > 0 ? ["", `${quotaBytes}B`, `${2 * quotaBytes}B`] : [""],
    };

    const [name, texts] = anyOf(this.#world, Object.entries(choices));
    this.set(service, name, anyOf(this.#world, texts));
  }

  #changeQuota(service: MemberService): void {
    const { random } = this.#world;
    const isTight = !random.oneIn(3);
    const prefix = anyOf(this.#world, isTight ? tightPrefixes : loosePrefixes);
    if (random.oneIn(5)) this.#setQuota(service, prefix, 0, 0);
    else if (!isTight) this.#setQuota(service, prefix, looseBytes, QuotaLimit.none);
    else this.#setQuota(service, prefix, 1_000 << random.integer(8), 1 + random.integer(8));
  }

  #setQuota(service: MemberService, prefix: string, bytesMax: number, keysMax: number): void {
    const body = quotaRequest.encode(new Writer(), { prefix, bytesMax, keysMax });
    this.#propose(service, CommandKind.quota, body);
  }

  #propose(service: MemberService, kind: CommandKind, body: Uint8Array, onEnd?: OnEnd): void {
    const completion: ProposalCompletion = {
      onOutcome: (outcome) => {
        this.#world.sites.count("config.changed");
        onEnd?.(outcome.kind !== "rejected");
      },
      onRejected: () => onEnd?.(false),
    };
    service.useFeature(features.settings, {
      onResult: () => service.as(internalCaller).propose(kind, body, completion),
      onRejected: completion.onRejected,
    });
  }
}

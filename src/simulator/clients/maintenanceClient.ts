// Requests defragmentations, downloads, physical compactions and usage scans from any member, and
// checks the results.

import type { MemberId } from "../../base/brand.ts";
import {
  errDefragmentFailed,
  errDefragmentStalled,
  errDownloadInterrupted,
  errStopped,
  errTooManyRequests,
} from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { encodeCompactionRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import type { CheckerSet } from "../checkers/checkerSet.ts";
import { checkDownload } from "../checkers/downloads.ts";
import { check } from "../checkers/violation.ts";
import { mayRunOutOfSpace } from "../features.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { requestUsage } from "./usageCall.ts";

const name = "maintenance";
const pollUs = 100_000;
/** Time that the client takes for one chunk of a download. */
const readUsMax = 100_000;
/** With the simulator's tiny steps, more scans of a long history would miss their deadline. */
const openScansMax = 3;
const noSpaceText = errDefragmentFailed(new EngineFault({ kind: "noSpace" }).message).message;

type RequestKind = "defragment" | "download" | "compaction" | "usage";

export class MaintenanceClient {
  readonly #world: World;
  readonly #checkers: CheckerSet;
  readonly #members: readonly SimMember[];
  readonly #open = new Set<{ readonly kind: RequestKind; readonly at: MemberId }>();
  readonly #writer = new Writer();
  #isRunning = true;
  #mayStall = true;

  constructor(world: World, checkers: CheckerSet, members: readonly SimMember[]) {
    this.#world = world;
    this.#checkers = checkers;
    this.#members = members;
  }

  /** Requests without a response. */
  get open(): readonly RequestKind[] {
    return Array.from(this.#open, ({ kind }) => kind);
  }

  begin(): void {
    const { defragmentUs, downloadUs, physicalCompactUs, usageScanUs } =
      this.#world.config.features;
    this.#repeat(defragmentUs, (member, service) => this.#defragment(member, service));
    this.#repeat(downloadUs, (member, service) => this.#download(member, service));
    this.#repeat(physicalCompactUs, (member, service) => this.#compact(member, service));
    this.#repeat(usageScanUs, (member, service) => this.#scanUsage(member, service));
  }

  end(): void {
    this.#isRunning = false;
  }

  resumeDownloads(): void {
    this.#mayStall = false;
  }

  onCrash(id: MemberId): void {
    for (const request of this.#open) {
      if (request.at === id) this.#open.delete(request);
    }
  }

  #repeat(meanUs: number, request: (member: SimMember, service: MemberService) => void): void {
    if (meanUs === 0) return;

    const { queue, random } = this.#world;
    queue.after(1 + random.integer(2 * meanUs), () => {
      if (!this.#isRunning) return;
      const member = this.#members[random.integer(this.#members.length)];
      member?.request((service) => request(member, service));
      this.#repeat(meanUs, request);
    });
  }

  /** @returns the function that ends the request. */
  #track(kind: RequestKind, { id, coverage }: SimMember): () => void {
    const { trace } = this.#world;
    const request = { kind, at: id };
    this.#open.add(request);
    const isCounted = kind === "download" || kind === "defragment";
    if (isCounted) coverage.open[kind]++;
    if (trace.on) trace.line(`m${id} receives a ${kind} request`);

    return () => {
      check(this.#open.delete(request), name, () => `m${id} responds twice to a ${kind} request`);
      if (isCounted) coverage.open[kind]--;
      if (trace.on) trace.line(`m${id} ends a ${kind} request`);
    };
  }

  #defragment(member: SimMember, service: MemberService): void {
    const end = this.#track("defragment", member);
    const compacted = member.applier?.store.compactedRevision ?? -1;
    const { random, config } = this.#world;

    // A small store is replaced after a few writes to the disk.
    if (config.features.downloadUs > 0 && random.oneIn(4)) {
      member.later(random.integer(2 * config.disk.storeUsMax), () =>
        this.#download(member, service),
      );
    }

    service.defragment({
      onResult: () => {
        end();
        this.#world.sites.count("defragment.done");
        check(
          isSwept(member, compacted),
          name,
          () => `m${member.id} defragmented without reclaiming compaction ${compacted}`,
        );
      },
      onRejected: (error) => {
        end();
        const lacksSpace = config.features.diskKib > 0 && error.message.startsWith(noSpaceText);
        const isExpected =
          lacksSpace || [errDefragmentStalled, errStopped, errTooManyRequests].includes(error);
        check(isExpected, name, () => `m${member.id} fails to defragment: ${error.message}`);
      },
    });
  }

  #download(member: SimMember, service: MemberService): void {
    const { random, sites, config } = this.#world;
    const end = this.#track("download", member);
    const { applier } = member;
    const { revision } = service.state;
    const stalls = random.oneIn(config.features.stalledDownload);

    const chunks: Buffer[] = [];
    const resume = (): void => {
      if (stalls && this.#mayStall) member.later(5 * pollUs, resume);
      else run.resume();
    };
    const run = service.downloads.open({
      onBegin: () => {},
      onBytes: (bytes) => {
        chunks.push(Buffer.from(bytes));
        if (stalls) sites.count("download.stalled");
        member.later(random.integer(readUsMax), resume);
        return !this.#mayStall;
      },
      onEnd: () => {
        end();
        checkDownload(Buffer.concat(chunks), this.#checkers.history, revision);
        sites.count("download.verified");
      },
      onRejected: (error) => {
        end();
        // Only a snapshot may interrupt it, or the recovery from NOSPACE if it stalls.
        const mayBeInterrupted =
          member.applier !== applier || (stalls && mayRunOutOfSpace(config.features));
        check(
          error !== errDownloadInterrupted || mayBeInterrupted,
          name,
          () => `m${member.id} interrupts a download`,
        );
      },
    });
  }

  #scanUsage(member: SimMember, service: MemberService): void {
    if (this.open.filter((kind) => kind === "usage").length >= openScansMax) return;
    const onEnd = this.#track("usage", member);
    requestUsage(this.#world, { member, service, history: this.#checkers.history, onEnd });
  }

  #compact(member: SimMember, service: MemberService): void {
    const end = this.#track("compaction", member);
    const revision = this.#checkers.history.latest;
    this.#checkers.watches.onCompact(revision);
    const body = encodeCompactionRequest(this.#writer, { revision, physical: true });

    let isDone = false;
    const expectSwept = (expected: boolean): void =>
      check(
        isSwept(member, revision) === expected,
        name,
        () => `m${member.id} responds too ${expected ? "early" : "late"} to compaction ${revision}`,
      );
    const poll = (): void => {
      if (isDone) return;
      expectSwept(false);
      member.later(pollUs, poll);
    };
    const onSettled = (): void => {
      isDone = true;
      end();
      this.#world.sites.count("compaction.physical");
      // A member that stops responds early, and runs no later event.
      if (!isSwept(member, revision)) member.later(1, () => expectSwept(true));
    };

    service.propose(CommandKind.compact, body, {
      onOutcome: ({ kind }) => {
        if (kind !== "compact") {
          end();
          return;
        }
        service.compactionSettled(revision, onSettled);
        member.later(pollUs, poll);
      },
      onRejected: end,
    });
  }
}

const isSwept = ({ applier }: SimMember, revision: number): boolean =>
  (applier?.store.sweptRevision ?? -1) >= revision;

// Named and counted fault injection points. A member can be set to crash on its nth pass of one.
import type { MemberId } from "../../base/brand.ts";

/** Steps of a member between which it may die. */
export const crashSites = [
  "link.send",
  "log.save",
  "log.saved",
  "log.done",
  "store.submit",
  "store.submitted",
  "store.done",
  "log.compact",
  "log.compacted",
  "snapshot.add",
  "snapshot.finish",
  "snapshot.finished",
  "snapshot.commit",
  "snapshot.committed",
  "respond",
] as const;
/** Sites that a member passes only while it installs a snapshot. */
export const snapshotSites: readonly CrashSite[] = crashSites.filter((site) =>
  site.startsWith("snapshot."),
);
export type CrashSite = (typeof crashSites)[number];

/** Unwinds the stack of a member that crashes at a site. Members never catch unknown errors. */
export class CrashSignal extends Error {
  override readonly name = "CrashSignal";
}

interface Armed {
  readonly site: CrashSite;
  hitsLeft: number;
}

export class Sites {
  readonly #counts = new Map<string, number>();
  readonly #armed = new Map<MemberId, Armed>();

  /** How often each fault happened. */
  get counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  count(fault: string): void {
    this.#counts.set(fault, (this.#counts.get(fault) ?? 0) + 1);
  }

  /** The member will crash when it has reached the site `hits` times. */
  arm(member: MemberId, site: CrashSite, hits: number): void {
    this.#armed.set(member, { site, hitsLeft: hits });
  }

  disarm(member: MemberId): void {
    this.#armed.delete(member);
  }

  /** @throws {CrashSignal} if the member is due to crash here. */
  pass(member: MemberId, site: CrashSite): void {
    if (this.#armed.size === 0) return;
    const armed = this.#armed.get(member);
    if (armed?.site !== site) return;

    armed.hitsLeft--;
    if (armed.hitsLeft > 0) return;

    this.#armed.delete(member);
    this.count(`crash at ${site}`);
    throw new CrashSignal(`${member} crashes at ${site}`);
  }
}

// Named and counted fault injection points. A member can be set to crash the nth time it passes
// one.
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

/** Unwinds a member that dies at a site. Members do not catch what they do not know. */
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

  /** The member will die at its n-th passage of the site, from 1. */
  arm(member: MemberId, site: CrashSite, hits: number): void {
    this.#armed.set(member, { site, hitsLeft: hits });
  }

  disarm(member: MemberId): void {
    this.#armed.delete(member);
  }

  /** @throws {CrashSignal} when the member was to die here. */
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

// Reports when retention-min keeps less than this member's flags ask for, and when it keeps so much
// that the writes stop.
import { type Retention, retention } from "../../protocol/config/values.ts";
import { prefixText } from "../../state/config/quotaChecks.ts";
import type { PrefixQuota } from "../../state/mvcc/prefixQuotas.ts";
import { Table } from "../../storage/engine.ts";
import type { MemberContext } from "../context.ts";
import { logTexts } from "../logTexts.ts";
import {
  adviseOnMinimum,
  type MinimumAdvice,
  mayKeepLess,
  type StopFacts,
} from "./minimumPolicy.ts";
import type { Space } from "./space.ts";
import type { SpaceLimitName } from "./spaceLimits.ts";

export interface MinimumStop extends MinimumAdvice {
  /** The limit that is reached, or the quota of `prefix`. */
  readonly limit: SpaceLimitName;
  readonly prefix?: string;
}

type Cause = Pick<StopFacts, "limit" | "rows"> &
  Pick<MinimumStop, "prefix"> & { name: SpaceLimitName };

export class MinimumMonitor {
  stop: MinimumStop | undefined;
  readonly #minimum: Retention;
  readonly #context: MemberContext;
  readonly #space: Pick<Space, "stoppingLimit">;

  constructor(minimum: Retention, context: MemberContext, space: Pick<Space, "stoppingLimit">) {
    this.#minimum = minimum;
    this.#context = context;
    this.#space = space;
    this.#warnAboutFlag();
  }

  /**
   * @param fullPrefixes the prefixes that are nearly full.
   * @param findAllowedRevision returns the highest revision that the minimum allows to compact.
   */
  tick(fullPrefixes: readonly PrefixQuota[], findAllowedRevision: () => number): void {
    const { revision, compactedRevision, compactionSettled } = this.#context.state.current.store;
    const cause = this.#findStoreCause() ?? findPrefixCause(fullPrefixes);
    if (cause === undefined) this.stop = undefined;
    // During a compaction, its rows still count.
    if (cause === undefined || !compactionSettled) return;

    const { name, prefix, limit, rows } = cause;
    const revisions = {
      count: revision - compactedRevision,
      compactableCount: findAllowedRevision() - compactedRevision,
    };
    const advice = adviseOnMinimum({ minimum: this.#minimum, limit, rows, revisions });
    const wasStopped = this.stop !== undefined;
    this.stop = advice && { ...advice, limit: name, ...(prefix !== undefined && { prefix }) };
    if (this.stop !== undefined && !wasStopped) this.#log(this.stop);
  }

  #warnAboutFlag(): void {
    const { settings, ports } = this.#context;
    const wanted = settings.autoCompaction;
    if (wanted === undefined || !mayKeepLess(this.#minimum, wanted)) return;

    ports.log.warn(logTexts.minimumKeepsLess, {
      "auto-compaction-retention": retention.format(wanted),
      "retention-min": retention.format(this.#minimum),
      remedy: `to stop writes instead, run: ${formatCommand(wanted)}`,
    });
  }

  #findStoreCause(): Cause | undefined {
    const limit = this.#space.stoppingLimit;
    if (limit === undefined) return undefined;

    const { ports, state } = this.#context;
    const { indexMemory, liveKeyCount } = state.current.store;
    // Leases and users also count towards the limit of the index.
    const rowsBytesMax = limit.name === "index" ? indexMemory.bytes : Infinity;
    const rows = {
      count: ports.backend.engine.rowCount(Table.key),
      bytes: Math.min(limit.usedBytes, rowsBytesMax),
      liveCount: liveKeyCount,
    };
    return { name: limit.name, limit, rows };
  }

  #log({ limit, prefix, writesPerSec, lowerMinimum }: MinimumStop): void {
    this.#context.rateLimitedLog.warn(logTexts.minimumStopsWrites, logTexts.minimumStopsWrites, {
      limit,
      ...(prefix !== undefined && { prefix: prefixText(prefix) }),
      "retention-min": retention.format(this.#minimum),
      ...(writesPerSec > 0 && { fits: `about ${writesPerSec} writes per second` }),
      remedy: `raise the limit, or keep less history with: ${formatCommand(lowerMinimum)}`,
    });
  }
}

function findPrefixCause(fullPrefixes: readonly PrefixQuota[]): Cause | undefined {
  const quota = fullPrefixes.find(
    (one) => one.isCounted && one.usedBytes + one.rejectedBytes > one.bytesMax,
  );
  if (quota === undefined) return undefined;

  const { prefix, bytesMax, usedBytes, rows, keys } = quota;
  return {
    name: "quota",
    prefix,
    limit: { bytes: bytesMax, usedBytes },
    rows: { count: rows, bytes: usedBytes, liveCount: keys },
  };
}

function formatCommand(minimum: Retention): string {
  const text = retention.format(minimum);
  const argument = text.includes(" ") ? `'${text}'` : text;
  return `quorlet config set retention-min ${argument}`;
}

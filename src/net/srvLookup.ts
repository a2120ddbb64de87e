// Finds SRV records, for which the system resolver has no call. Node's resolver ignores the search
// list and the timeouts of resolv.conf(5), so they are applied here, as Go applies them for etcd.
import type { SrvRecord } from "node:dns";
import { readFileSync } from "node:fs";
import { attempt } from "../base/attempt.ts";
import { startIoTimer } from "./ioTimer.ts";

/** The longest name in DNS, without its final dot. */
const nameLengthMax = 253;

export interface SearchPlan {
  /** The names to query, in order. */
  readonly names: readonly string[];
  /** The time for one attempt at one server. */
  readonly timeoutMs: number;
  readonly attempts: number;
}

/**
 * The first name of the search list that has records is used, and any failure leads to the next.
 * @throws the error for the name as it was given.
 */
export async function resolveSrv(
  name: string,
  plan = planSearch(name, readResolvConf(), process.getBuiltinModule("node:os").hostname()),
  query = querySrv,
): Promise<SrvRecord[]> {
  let failure: unknown;
  for (const candidate of plan.names) {
    try {
      const records = await query(candidate, plan);
      if (records.length > 0) return records;
    } catch (error) {
      if (candidate === name) failure = error;
    }
  }

  if (failure !== undefined) throw failure;
  return [];
}

async function querySrv(name: string, { timeoutMs, attempts }: SearchPlan): Promise<SrvRecord[]> {
  const { Resolver } = process.getBuiltinModule("node:dns/promises");
  const resolver = new Resolver({ timeout: timeoutMs, tries: attempts });

  // Node's resolver would double the timeout with each attempt.
  const limitMs = timeoutMs * attempts * resolver.getServers().length;
  return await new Promise((resolve, reject) => {
    const stopTimer = startIoTimer(() => {
      reject(Object.assign(new Error(`querySrv ETIMEOUT ${name}`), { code: "ETIMEOUT" }));
      resolver.cancel();
    }, limitMs);
    resolver.resolveSrv(name).then(resolve, reject).finally(stopTimer);
  });
}

/** Not every system has this file. */
const readResolvConf = (): string => attempt(() => readFileSync("/etc/resolv.conf", "utf8")) ?? "";

/** @param ownName the name of this host, whose domain is the default search list. */
export function planSearch(name: string, resolvConf: string, ownName: string): SearchPlan {
  const lines = resolvConf.split("\n").map(splitWords);
  const options = lines.filter(([key]) => key === "options").flat();
  const readOption = (key: string, fallback: number): number => {
    const word = options.findLast((option) => option.startsWith(`${key}:`));
    return word === undefined ? fallback : Number.parseInt(word.slice(key.length + 1), 10) || 0;
  };

  const search = lines.findLast(([key]) => key === "search" || key === "domain");
  const domains = search?.slice(1) ?? [ownName.replace(/^[^.]*\.?/, "")];
  const qualified = domains
    .map((domain) => domain.replace(/\.$/, ""))
    .filter((domain) => domain !== "" && !name.endsWith("."))
    .map((domain) => `${name}.${domain}`)
    .filter((candidate) => candidate.length <= nameLengthMax);

  // The defaults and limits are those of resolv.conf(5).
  const isTriedFirst = name.split(".").length > clamp(readOption("ndots", 1), 0, 15);
  return {
    names: isTriedFirst ? [name, ...qualified] : [...qualified, name],
    timeoutMs: 1_000 * clamp(readOption("timeout", 5), 1, 30),
    attempts: clamp(readOption("attempts", 2), 1, 5),
  };
}

const clamp = (value: number, min: number, max: number): number =>
  Math.min(Math.max(value, min), max);

const splitWords = (line: string): string[] =>
  line
    .replace(/[#;].*/, "")
    .trim()
    .split(/\s+/);

// member.json: the configuration of a member, and the progress of the command that set it up.
import { MemberId } from "../base/brand.ts";
import { type PlannedMember, parseMembers } from "../cluster/joining.ts";
import { fieldsOf, type Json, listOf } from "../pki/protocol.ts";

/** Values of server flags, by name. */
export type Flags = Readonly<Record<string, string>>;

export interface MemberConfig {
  readonly flags: Flags;
  readonly tlsSans: readonly string[];
  readonly certTtlMs: number;
}

export interface MemberUrls {
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly localUrl: string;
}

/** The contents of member.json. */
export interface SetupRecord {
  /** The configuration of the latest `init` or `join`. Releases before 0.4.0 do not write it. */
  readonly config?: MemberConfig;
  /** The cluster ID and members, for `parseMembers`. Removed once the member has its data. */
  readonly firstStart?: Json | undefined;
  /** The member ID that `join` chose before its first request. */
  readonly joinId?: string | undefined;
  /** The value of --replace, and the member ID that it meant at the first attempt. */
  readonly replaces?: { readonly name: string; readonly id: string } | undefined;

  /** The three URL fields are set once the CA files are complete. */
  readonly peerUrls?: readonly string[];
  readonly clientUrls?: readonly string[];
  /** Where commands on this host reach the peer port. */
  readonly localUrl?: string | undefined;

  /** Whether the member has ever had a leader. From then on, `init` never replaces the CAs. */
  readonly hasServed?: boolean;
  /** Whether `peerUrls` has changed, and the membership does not have the new URLs yet. */
  readonly isMoving?: true | undefined;
  readonly removed?: boolean;
  /** Whether `--from-backup` has begun to write, and the configuration is not stored yet. */
  readonly isRecovering?: true | undefined;

  /** The last history ID that `autojoin` saw. A stopped member's data does not reveal it. */
  readonly historyId?: string | undefined;
  /** The history IDs of the member and of its join token, by which `join` recognizes a token. */
  readonly historyIds?: readonly string[];
}

export function isConfig(value: unknown): boolean {
  const { flags, tlsSans, certTtlMs } = fieldsOf(value);
  const texts = [fieldsOf(flags).name, ...Object.values(fieldsOf(flags)), ...listOf(tlsSans)];
  const hasLifetime = typeof certTtlMs === "number" && certTtlMs > 0;
  return hasLifetime && Array.isArray(tlsSans) && texts.every((text) => typeof text === "string");
}

/** The member whose data the first start creates; undefined until `init` or `join` has finished. */
export function plannedIn({ firstStart, joinId, config }: SetupRecord): PlannedMember | undefined {
  const seed = parseMembers(firstStart);
  const name = config?.flags.name;
  const id = joinId === undefined ? seed?.members[0]?.id : MemberId(BigInt(`0x${joinId}`));
  const self = seed?.members.find((member) => member.id === id);
  if (seed === undefined || self === undefined || name === undefined) return undefined;
  return { seed, self: { ...self, name, ...(joinId !== undefined && { joined: true }) } };
}

// This container's place among the numbered containers of `autojoin`.
import { fieldsOf, type Json, listOf } from "../../pki/protocol.ts";
import { parseHost } from "../hostName.ts";
import type { Coordination } from "./coordination.ts";
import { type Platform, sizeMax } from "./platform.ts";

/** The spelling that `init` and `join` put in the membership. */
export const canonical = (host: string): string => parseHost(host) ?? host;

/** @param pattern a host name with {} in place of the ordinal. */
export const numberedHosts = (pattern: string): readonly string[] =>
  Array.from({ length: sizeMax }, (_, at) => canonical(pattern.replace("{}", `${at}`)));

interface GroupParts {
  /** The hosts of all containers, indexed by ordinal. */
  readonly hosts: readonly string[];
  /** This container's host, which is one of `hosts`. */
  readonly host: string;
  readonly platform: Platform;
  readonly coordination: Coordination;
}

export class Group {
  readonly ordinal: number;
  readonly host: string;
  readonly platform: Platform;
  readonly coordination: Coordination;
  readonly #hosts: readonly string[];

  constructor({ hosts, host, platform, coordination }: GroupParts) {
    this.#hosts = hosts;
    this.host = host;
    this.ordinal = hosts.indexOf(host);
    this.platform = platform;
    this.coordination = coordination;
  }

  /** The hosts of the other members in a cluster of this size. */
  others(size: number): readonly string[] {
    return this.#hosts.slice(0, size).filter((host) => host !== this.host);
  }

  /** @returns the IDs and ordinals in a member list; -1 for members that were added by hand. */
  membersIn({ members }: Json): readonly { readonly id: string; readonly ordinal: number }[] {
    return listOf(members)
      .map(fieldsOf)
      .map(({ id, peerUrls }) => {
        const url = `${listOf(peerUrls)[0]}`;
        const ordinal = URL.canParse(url) ? this.#hosts.indexOf(new URL(url).hostname) : -1;
        return { id: `${id}`, ordinal };
      });
  }
}

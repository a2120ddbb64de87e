// The members with which a cluster begins, as --initial-cluster names them.
import { ConfigError } from "../../base/configError.ts";
import { parseServerUrl, type ServerUrl, urlTexts } from "./urls.ts";

export interface InitialMember {
  readonly name: string;
  readonly peerUrls: readonly ServerUrl[];
}

/**
 * @param entries NAME=URL; a member with several URLs has several entries.
 * @param self the member that is configured, and the URLs of its own flag.
 * @throws {ConfigError}
 */
export function initialMembers(
  entries: readonly string[],
  { name, advertised }: { readonly name: string; readonly advertised: readonly ServerUrl[] },
): readonly InitialMember[] {
  const members = new Map<string, ServerUrl[]>();
  for (const entry of entries) {
    const [, member, url] = /^([^=]*)=(.*)$/.exec(entry) ?? [];
    if (member === undefined || member === "" || url === undefined || url === "") {
      throw new ConfigError(`--initial-cluster: "${entry}" must be name=URL`);
    }
    const parsed = parseServerUrl("initial-cluster", url);
    members.getOrInsert(member, []).push(parsed);
  }

  const own = members.get(name);
  if (own === undefined) {
    throw new ConfigError(
      `couldn't find local name "${name}" in the initial cluster configuration`,
    );
  }

  const all = [...members.values()].flat().map(({ text }) => text);
  const repeated = all.find((text, i) => all.indexOf(text) !== i);
  if (repeated !== undefined) {
    throw new ConfigError(`--initial-cluster names ${repeated} twice`);
  }
  if (sorted(own) !== sorted(advertised)) {
    throw new ConfigError(
      `--initial-cluster has ${name}=${sorted(own)} but missing from --initial-advertise-peer-urls=${sorted(advertised)}`,
    );
  }

  return [...members].map(([member, peerUrls]) => ({ name: member, peerUrls }));
}

const sorted = (list: readonly ServerUrl[]): string => urlTexts(list).toSorted().join(",");

// `snapshot restore` into a directory that still has the keys of `init` or `join`.
import { randomUUID } from "node:crypto";
import { Failure } from "../../admin/failure.ts";
import { isHttpsUrl } from "../../client/credentialDirectory.ts";
import { unusableKeys } from "../../setup/actions.ts";
import { LocalMember } from "../../setup/localMember.ts";

interface MembershipFlags {
  readonly name: string;
  readonly "initial-cluster": readonly string[];
  readonly "initial-cluster-token": string;
  readonly "initial-advertise-peer-urls": readonly string[];
}

/**
 * By default, the stored member becomes the only one of a new cluster with the same CAs.
 * @returns undefined if the folder of keys is left from a command that stored nothing.
 */
export async function withStoredMember(
  dataDir: string,
  flags: MembershipFlags,
  given: { has(flag: string): boolean },
): Promise<MembershipFlags | undefined> {
  const local = new LocalMember(dataDir);
  if ((await local.actionFor("snapshotRestore")) === "restore") return undefined;
  const { config, peerUrls } = await local.record();
  if (peerUrls === undefined || !local.pki.hasAuthorities) throw new Failure(unusableKeys(dataDir));

  const pick = <Flag extends keyof MembershipFlags>(flag: Flag, stored: MembershipFlags[Flag]) =>
    given.has(flag) ? flags[flag] : stored;
  const name = pick("name", config?.flags.name ?? flags.name);
  const urls = pick("initial-advertise-peer-urls", peerUrls);
  const members = pick(
    "initial-cluster",
    urls.map((url) => `${name}=${url}`),
  );

  const plain = members.find((member) => !isHttpsUrl(member.slice(member.indexOf("=") + 1)));
  if (plain !== undefined) {
    throw new Failure(
      `peer URLs must start with https:// because of the keys in ${local.pki.path}; received ${plain}`,
    );
  }

  return {
    name,
    "initial-advertise-peer-urls": urls,
    "initial-cluster": members,
    // Members of the previous cluster trust the same CA, so only the cluster ID keeps them out.
    "initial-cluster-token": pick(
      "initial-cluster-token",
      members.length > 1 ? flags["initial-cluster-token"] : randomUUID(),
    ),
  };
}

/** The members of the original cluster have the same CAs, and would otherwise report a conflict. */
export const recordDrill = (dataDir: string, clusterId: bigint): Promise<void> =>
  new LocalMember(dataDir).recordDrill(clusterId.toString(16));

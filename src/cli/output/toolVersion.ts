// The release of etcdctl whose columns and tables the commands print.
import { Failure } from "../../admin/failure.ts";
import { quoted } from "../../admin/text/goText.ts";
import { type EtcdVersion, etcdVersions, withoutPatch } from "../../base/etcdVersion.ts";
import type { CommandIo } from "../io/environment.ts";

const variable = "QUORLET_ETCDCTL_VERSION";
/** Scripts cut the output of `endpoint status` by position, and 3.6 has moved its columns. */
const defaultVersion = "3.5.30";

/** @throws {Failure} if the variable names another release. */
export function readToolVersion({ environment }: Pick<CommandIo, "environment">): EtcdVersion {
  const text = environment[variable] || defaultVersion;
  const found = etcdVersions.find((version) => [version, withoutPatch(version)].includes(text));
  if (found !== undefined) return found;

  const choices = etcdVersions.map(withoutPatch).sort().join(" or ");
  throw new Failure(`invalid value ${quoted(text)} of ${variable}: it must be ${choices}`);
}

/** @throws {Failure} if the variable names another release. */
export const hasColumnsOf37 = (io: Pick<CommandIo, "environment">): boolean =>
  readToolVersion(io) !== defaultVersion;

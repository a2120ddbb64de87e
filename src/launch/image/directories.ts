// Chooses the directories of a member in the image (docs/reference/configuration.md#the-image).
//
// etcd resolves its default, NAME.etcd, and other relative paths in / or in /var/lib/etcd,
// depending on the version of its image. Commands that were written for it mount their volume
// there.
import { accessSync, constants, existsSync, readdirSync } from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { attempt } from "../../base/attempt.ts";
import { errorCode } from "../../base/builtins.ts";
import { ConfigError } from "../../base/configError.ts";
import {
  type Container,
  etcdPaths,
  findMount,
  isImage,
  serviceDataDir,
} from "../../cluster/container.ts";
import { inspectDataDir, isInUse, pkiName } from "../../storage/directory/dataDir.ts";
import type { ServeFlag, ServeSettings } from "../settings/settings.ts";

/** A volume here may hold the data of a member whose --data-dir or --name has been left out. */
const usualDataDirs = ["/default.etcd", "/var/lib/etcd", "/etcd-data", "/etcd"];

/**
 * The image sets ETCD_DATA_DIR for scripts and other commands. The server treats it only as a
 * default.
 */
export function withoutImageDefault(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const { ETCD_DATA_DIR, ...others } = environment;
  return isImage(environment) && ETCD_DATA_DIR === serviceDataDir ? others : environment;
}

/**
 * Adds --data-dir, and --wal-dir if it is relative.
 *
 * @throws {ConfigError} if several directories qualify, or the member would start empty although
 *   another directory has data.
 */
export async function chooseDirectories(
  given: ServeSettings,
  container: Container,
): Promise<ServeSettings> {
  let settings = given;
  const isDefault = !settings.isSet("data-dir");
  const path = isDefault ? `${settings.text("name")}.etcd` : settings.text("data-dir");
  // A configuration file has never had the image's default.
  const own =
    isDefault && !settings.isSet("config-file")
      ? join(container.root, serviceDataDir)
      : resolve(container.workingDirectory, path);
  const receivesData =
    settings.isSet("from-etcd") || settings.text("initial-cluster-state") === "existing";
  const common = { container, receivesData, warnings: settings.warnings };

  if (isDefault || !isAbsolute(path)) {
    const etcdDirectories = etcdPaths(container, path);
    const dataDir = await choose({
      ...common,
      flag: "data-dir",
      own,
      etcdDirectories,
      hasData: holdsMember,
    });
    const usual = isDefault ? usualDataDirs.map((one) => join(container.root, one)) : [];
    if (!receivesData) await refuseEmptyStart(dataDir, [...etcdDirectories, ...usual]);

    settings = settings.with("data-dir", dataDir);
    if (dataDir !== own && resolve(settings.text("from-etcd") || "/") === resolve(path)) {
      settings = settings.with("from-etcd", dataDir);
    }
  }

  const walDir = settings.text("wal-dir");
  if (walDir === "" || isAbsolute(walDir)) return settings;

  const places = {
    own: resolve(container.workingDirectory, walDir),
    etcdDirectories: etcdPaths(container, walDir),
  };
  const chosen = await choose({ ...common, ...places, flag: "wal-dir", hasData: holdsFiles });
  return settings.with("wal-dir", chosen);
}

interface Choice {
  readonly container: Container;
  readonly flag: ServeFlag;
  /** The directory that applies without etcd's volumes. */
  readonly own: string;
  readonly etcdDirectories: readonly string[];
  readonly hasData: (directory: string) => Promise<boolean> | boolean;
  /** Whether a new member imports data or joins a cluster, instead of starting empty. */
  readonly receivesData: boolean;
  readonly warnings: string[];
}

async function choose(choice: Choice): Promise<string> {
  const { container, flag, own, hasData, receivesData, warnings } = choice;
  const etcdDirectories = choice.etcdDirectories.filter((one) => one !== own);
  const withData = await filter(etcdDirectories, hasData);
  const writable = etcdDirectories.filter((one) => findMount(container, one)?.isWritable);
  const hasOwnVolume = findMount(container, own)?.isAnonymous === false;

  if (await hasData(own)) {
    const unused = hasOwnVolume ? withData[0] : (withData[0] ?? writable[0]);
    const risk = hasOwnVolume ? "" : `; ${own} is lost with the container, so move its contents`;
    if (unused) warnings.push(`${unused} is not used, because ${own} has data${risk}`);
    return own;
  }

  if (hasOwnVolume && !withData.some(isInUse)) {
    const unused = withData.length > 0 ? undefined : writable[0];
    if (unused) warnings.push(`${unused} is not used, because ${own} is on a volume too`);
    return own;
  }

  // A read-only volume can only be the source of an import.
  const usable = withData.filter(
    (one) => !receivesData || findMount(container, one)?.isWritable !== false,
  );
  const [first = own, second] = usable.length > 0 ? usable : writable;
  if (second !== undefined) {
    throw new ConfigError(`etcd could have used ${first} or ${second}: choose one with --${flag}`);
  }
  if (usable.length === 0 && first !== own && !mayCreate(first)) {
    throw new ConfigError(
      `etcd would use ${first}, which this user cannot write: change the volume's owner, or set --${flag}`,
    );
  }
  return first;
}

function mayCreate(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch (error) {
    return errorCode(error) === "ENOENT" && mayCreate(dirname(directory));
  }
}

async function refuseEmptyStart(dataDir: string, others: readonly string[]): Promise<void> {
  if (await holdsMember(dataDir)) return;

  const [found] = await filter(others, holdsMember);
  if (found === undefined) return;
  throw new ConfigError(
    `${found} holds data, but the member would start empty in ${dataDir}: choose one with --data-dir`,
  );
}

/** Whether it has data of Quorlet or etcd, even if that is incomplete or damaged. */
async function holdsMember(directory: string): Promise<boolean> {
  if (!holdsFiles(directory)) return false;
  if (existsSync(join(directory, pkiName))) return true;
  return await inspectDataDir(directory).then(
    ({ kind }) => kind !== "empty",
    () => true,
  );
}

/** Returns false for an unreadable directory, since those of the image are private to one user. */
function holdsFiles(directory: string): boolean {
  const names = attempt(() => readdirSync(directory)) ?? [];
  return names.some((name) => name !== "lost+found");
}

async function filter(
  directories: readonly string[],
  matches: Choice["hasData"],
): Promise<readonly string[]> {
  const results = await Promise.all(directories.map(matches));
  return directories.filter((_, i) => results[i]);
}

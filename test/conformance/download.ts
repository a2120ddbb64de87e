// Unpacks the tests, Go and etcd from Debian's packages into the work directory. apt gets a state
// directory of its own, so nothing on the machine is installed or changed.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { debianKeyring, execute, SetupError } from "./system.ts";

export interface Downloads {
  /** The directory into which all packages are unpacked. */
  readonly root: string;
  /** etcd's source package, which has the certificates that its tests use. */
  readonly etcdSource: string;
  /** The version of each Debian package. */
  readonly versions: Readonly<Record<string, string>>;
}

/** The stable releases have much older tests. */
const debianRelease = "sid";

const etcdPackages = ["golang-etcd-server-dev", "etcd-server", "etcd-client"];

/** In the output of `apt-get --simulate`, this matches Go's libraries and its compiler. */
const goPackage = /(?<=^Inst )golang-(\S+-dev|[\d.]+-(go|src))(?= )/gm;

/** These dependencies are large, and the tests do not import them. */
const unusedPackage =
  /aws|google-(api|cloud)-dev|envoyproxy|apache-arrow|gonum|mongo|go-git|nats|charmbracelet|x-(tools|image)/;

/** Downloads the packages, unless an earlier run has done so. */
export function download(workDir: string, mirror: string): Downloads {
  const root = join(workDir, "debian");
  const etcdSource = join(root, "etcd-source");
  // This file is written last, so an interrupted download is repeated.
  const versionsFile = join(root, "versions.json");

  if (!existsSync(versionsFile)) {
    const aptDir = join(root, "apt");
    if (existsSync(root) && !existsSync(aptDir)) {
      throw new SetupError(`${root} is not a download. Choose another --work-dir.`);
    }

    console.log(`Downloading packages of Debian ${debianRelease} into ${root}`);
    rmSync(root, { recursive: true, force: true });
    fetchPackages(aptDir, mirror);

    const versions = unpackPackages(aptDir, root, etcdSource);
    writeFileSync(versionsFile, JSON.stringify(versions, null, 2));
    rmSync(aptDir, { recursive: true });
  }

  return { root, etcdSource, versions: JSON.parse(readFileSync(versionsFile, "utf8")) };
}

function fetchPackages(aptDir: string, mirror: string): void {
  const flags = configureApt(aptDir, mirror);
  const apt = (...args: string[]): string =>
    execute("apt-get", [...flags, ...args], { cwd: aptDir });

  apt("update", "--error-on=any");
  const plan =
    apt("--simulate", "build-dep", "etcd") +
    apt("--simulate", "install", "golang-k8s-apiserver-dev", "golang-go");
  const dependencies = (plan.match(goPackage) ?? []).filter((name) => !unusedPackage.test(name));

  apt("download", ...new Set([...dependencies, ...etcdPackages]));
  apt("source", "--download-only", "etcd");
}

/** Creates the state of a machine without packages, and returns the flags that select it. */
function configureApt(aptDir: string, mirror: string): string[] {
  const source = `[signed-by=${debianKeyring}] ${mirror} ${debianRelease} main`;
  mkdirSync(join(aptDir, "lists/partial"), { recursive: true });
  writeFileSync(join(aptDir, "status"), "");
  writeFileSync(join(aptDir, "sources.list"), `deb ${source}\ndeb-src ${source}\n`);

  const settings = [
    `Dir::Etc::SourceList=${aptDir}/sources.list`,
    "Dir::Etc::SourceParts=/dev/null",
    `Dir::State::Lists=${aptDir}/lists`,
    `Dir::State::status=${aptDir}/status`,
    `Dir::Cache=${aptDir}`,
    "Dir::Cache::pkgcache=pkgcache.bin",
    "APT::Sandbox::User=root",
    "APT::Install-Recommends=false",
    "Acquire::Languages=none",
  ];
  return settings.flatMap((setting) => ["-o", setting]);
}

/** Returns the versions of the packages. */
function unpackPackages(aptDir: string, root: string, etcdSource: string): Record<string, string> {
  const files = readdirSync(aptDir);
  const description = files.find((file) => file.endsWith(".dsc"));
  if (description === undefined) throw new SetupError("apt did not download etcd's source.");
  execute("dpkg-source", ["--no-copy", "--extract", description, etcdSource], { cwd: aptDir });

  const versions: Record<string, string> = {};
  for (const file of files.filter((name) => name.endsWith(".deb"))) {
    execute("dpkg-deb", ["--extract", file, root], { cwd: aptDir });
    const [name = "", version = ""] = file.split("_");
    versions[name] = decodeURIComponent(version);
  }
  return versions;
}

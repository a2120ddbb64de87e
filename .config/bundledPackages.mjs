// Lists the third-party packages inside the bundles, which a user's `npm audit` and `npm sbom`
// cannot see.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * @typedef {object} Manifest
 * @property {string} name
 * @property {string} version
 * @property {unknown} [license]
 * @property {{ url?: string }} [repository]
 */

/** @typedef {Manifest & { directory: string, text?: string | undefined }} Package */

/**
 * @param {import("esbuild").Metafile} metafile
 * @returns the directories of the packages that contributed code to the outputs of an esbuild run.
 */
export function packagesIn({ outputs }) {
  return Object.values(outputs)
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0)
    .flatMap(([path]) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []);
}

/** @param {Iterable<string>} directories */
export function licensesOf(directories) {
  const packages = read(directories).map((manifest) => ({
    ...manifest,
    text: licenseIn(manifest.directory),
  }));
  const texts = packages.map(
    (one) => `${one.name} ${one.version}\n\n${one.text ?? licenseOfSibling(one, packages)}\n`,
  );
  return texts.join(`\n${"-".repeat(80)}\n\n`);
}

/** @param {string} directory */
function licenseIn(directory) {
  const file = readdirSync(directory).find((entry) => /^licen[cs]e/i.test(entry));
  return file && readFileSync(join(directory, file), "utf8").trim();
}

/**
 * Some packages of the AWS SDK and of the proxy agents omit the text that others from their
 * repository include.
 * @param {Package} unlicensed
 * @param {readonly Package[]} packages
 */
function licenseOfSibling({ directory, license, repository }, packages) {
  const url = repository?.url;
  const sibling =
    url &&
    packages.find(
      (other) => other.text && other.license === license && other.repository?.url === url,
    );
  if (!sibling) {
    throw new Error(
      `${directory} has no license file, nor has a bundled package from its repository`,
    );
  }
  const origin = `The package declares the license ${license}, but lacks its text.\nThis is that of ${sibling.name}, from the same repository.`;
  return `${origin}\n\n${sibling.text}`;
}

/**
 * @param {Manifest} manifest
 * @param {Iterable<string>} directories
 * @returns a CycloneDX document. It has no timestamp or serial number, so that builds are
 * reproducible.
 */
export function sbomOf(manifest, directories) {
  const component = componentOf(manifest);
  const components = read(directories).map(componentOf);
  const sbom = {
    $schema: "http://cyclonedx.org/schema/bom-1.5.schema.json",
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { lifecycles: [{ phase: "build" }], component },
    components,
    dependencies: [{ ref: component.purl, dependsOn: components.map(({ purl }) => purl) }],
  };
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}

/** @param {Manifest} manifest */
function componentOf({ name, version, license }) {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
  const licenses = typeof license === "string" ? [{ expression: license }] : undefined;
  return { "bom-ref": purl, type: "library", name, version, purl, licenses };
}

/**
 * @param {Iterable<string>} directories
 * @returns the manifest of each package and version once, sorted by name.
 */
function read(directories) {
  /** @type {Map<string, Package>} */
  const manifests = new Map();
  for (const directory of directories) {
    const manifest = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
    manifests.set(`${manifest.name} ${manifest.version}`, { ...manifest, directory });
  }
  return [...manifests.keys()].sort().flatMap((key) => manifests.get(key) ?? []);
}

// Finds the Rust crates and the allocator inside the addons, whose packages do not declare them.
// nativeLicenses.txt also has the crates that these depend on, which may leave no trace.
import fs from "node:fs";

interface Component {
  readonly name: string;
  readonly version?: string;
  readonly purl: string;
}

/** The messages of a crate's panics contain the path of its source. */
const cratePath = /(?:crates\.io-[\da-f]+|\/rust\/deps)\/([\w-]+?)-(\d+\.\d+\.\d+)/g;

/** The text ends with the components under the Apache License, which must follow it. */
export const readNativeLicenses = (): string =>
  fs.readFileSync(new URL("nativeLicenses.txt", import.meta.url), "utf8");

/**
 * @returns components for a CycloneDX document, which may repeat.
 * @throws if one of them has no license in nativeLicenses.txt.
 */
export function findNativeComponents(addons: readonly Buffer[]): readonly Component[] {
  const components = addons.flatMap((addon) => findInAddon(addon.toString("latin1")));

  const licensed = new Set(readNativeLicenses().match(/[\w-]+/g));
  const missing = components.find(({ name }) => !licensed.has(name));
  if (missing) throw new Error(`add the license of ${missing.purl} to nativeLicenses.txt`);
  return components.map((one) => ({ "bom-ref": one.purl, type: "library", ...one }));
}

function findInAddon(text: string): readonly Component[] {
  const crates = [...text.matchAll(cratePath)].map(([, name = "", version = ""]) => ({
    name,
    version,
    purl: `pkg:cargo/${name}@${version}`,
  }));
  if (!text.includes("mimalloc: ")) return crates;
  return [...crates, { name: "mimalloc", purl: "pkg:github/microsoft/mimalloc" }];
}

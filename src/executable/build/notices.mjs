// Lists what the executable contains, which `npm audit` and `npm sbom` cannot see.
import fs from "node:fs";
import { licensesOf, sbomOf } from "../../../.config/bundledPackages.mjs";
import { findNativeComponents, readNativeLicenses } from "./nativeComponents.ts";

/** The libraries inside the addons whose packages include their licenses. */
const nativeLicenses = [
  "lmdb/dependencies/lmdb/libraries/liblmdb/COPYRIGHT",
  "lmdb/dependencies/lmdb/libraries/liblmdb/LICENSE",
  "lmdb/dependencies/lz4/lib/LICENSE",
  "node-addon-api/LICENSE.md",
  "koffi/vendor/node-addon-api/LICENSE.md",
];

/** @param {string} file */
const readText = (file) => fs.readFileSync(file, "utf8");

/**
 * Node's license is not part of every installation of Node, so only the archive requires it.
 * @param {string} executable its path, to which the names of the files are appended.
 * @param {readonly string[]} directories the packages that it has in addition to the bundle's.
 * @param {readonly string[]} addons the files of their native code.
 */
export function writeNotices(executable, directories, addons) {
  const licenses = [
    readText(".build/bundle/LICENSES.txt"),
    licensesOf(directories),
    ...nativeLicenses.map((path) => `${path}\n\n${readText(`node_modules/${path}`)}`),
    `${readNativeLicenses()}\n${readText("LICENSE")}`,
  ];
  fs.writeFileSync(`${executable}.LICENSES.txt`, licenses.join(`\n${"-".repeat(80)}\n\n`));

  const sbom = JSON.parse(sbomOf(JSON.parse(readText("package.json")), directories));
  const ofBundle = JSON.parse(readText(".build/bundle/sbom.cdx.json"));
  const native = findNativeComponents(addons.map((file) => fs.readFileSync(file)));
  const all = [describeNode(), ...ofBundle.components, ...sbom.components, ...native];
  const byUrl = new Map(all.map((component) => [component.purl, component]));
  sbom.components = [...byUrl.values()];
  sbom.dependencies[0].dependsOn = [...byUrl.keys()];
  fs.writeFileSync(`${executable}.cdx.json`, `${JSON.stringify(sbom, undefined, 2)}\n`);
}

function describeNode() {
  const version = process.versions.node;
  const purl = `pkg:generic/node@${version}`;
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`;
  const licenses = [{ expression: "MIT" }];
  return { "bom-ref": purl, type: "platform", name: "node", version, purl, cpe, licenses };
}

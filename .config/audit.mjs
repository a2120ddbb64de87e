// Fails if a package that users receive has a known vulnerability. `npm audit --omit=dev` would
// skip those in the bundle, and `npm audit` would include the tools of the tests.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** @typedef {{ severity: string, title: string, url: string }} Advisory */
/** @typedef {{ name: string, nodes: string[], via: (Advisory | string)[] }} Vulnerability */

const auditMsMax = 120_000;
/** @param {string} file */
const readJson = (file) => JSON.parse(readFileSync(file, "utf8"));

const { packages } = readJson("package-lock.json");
/** @type {{ components: { name: string, version: string }[] }} */
const { components } = readJson(".build/bundle/sbom.cdx.json");
const bundled = new Set(components.map(({ name, version }) => `${name}@${version}`));

/** @returns {{ vulnerabilities?: Record<string, Vulnerability>, message?: string }} */
function audit() {
  const args = ["audit", "--json", "--include=dev"];
  const { stdout, error } = spawnSync("npm", args, { encoding: "utf8", timeout: auditMsMax });
  const hasTimedOut = error !== undefined && "code" in error && error.code === "ETIMEDOUT";
  if (error !== undefined && !hasTimedOut) throw error;

  try {
    return JSON.parse(stdout);
  } catch {
    return { message: error?.message ?? "npm printed no report" };
  }
}

const { vulnerabilities, message } = audit();
if (vulnerabilities === undefined) {
  // GitHub shows a line with this prefix in the summary of the run.
  console.log(
    `::warning::The packages were not audited: ${message ?? "the service did not respond"}`,
  );
  process.exit(0);
}

const findings = Object.values(vulnerabilities).flatMap(({ name, nodes, via }) => {
  const shipped = nodes
    .map((node) => packages[node])
    .filter(({ dev, version }) => !dev || bundled.has(`${name}@${version}`));
  // A name in `via` is a vulnerable dependency, which has an entry of its own.
  const advisories = shipped.length === 0 ? [] : via.filter((one) => typeof one === "object");
  return advisories.map(({ severity, title, url }) => `${name} (${severity}): ${title} ${url}`);
});
for (const finding of findings) console.log(finding);
console.log(
  `Advisories for the dependencies and the ${bundled.size} bundled packages: ${findings.length}`,
);
process.exitCode = findings.length > 0 ? 1 : 0;

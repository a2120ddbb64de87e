// Loads the JWT, X.509 and YAML libraries at first use. In the package each is a separate script, so that
// a process that does not need one neither reads nor parses it.
import { createRequire } from "node:module";

type X509Library = typeof import("@peculiar/asn1-schema") &
  typeof import("@peculiar/asn1-x509") &
  typeof import("asn1");

export const loadJwt = (): typeof import("fast-jwt") => load("./jwt.cjs", ["fast-jwt"]);

export const loadYaml = (): typeof import("yaml") => load("./yaml.cjs", ["yaml"]);

export const loadX509 = (): X509Library =>
  load("./x509.cjs", ["@peculiar/asn1-schema", "@peculiar/asn1-x509", "asn1"]);

/** @param script what .config/bundle.mjs builds from the packages. */
function load<Exports>(script: string, packages: readonly string[]): Exports {
  const requireHere = createRequire(import.meta.url);
  if (!/\/libraries\.[jt]s$/.test(new URL(import.meta.url).pathname)) return requireHere(script);
  return Object.assign({}, ...packages.map((name) => requireHere(name)));
}

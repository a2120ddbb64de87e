// Loads libraries at first use, so that a process that does not need one
// neither reads nor parses it.
import { loadPackage } from "../base/loadPackage.ts";

type X509Library = typeof import("@peculiar/asn1-schema") &
  typeof import("@peculiar/asn1-x509") &
  typeof import("asn1");

export const loadJwt = (): typeof import("fast-jwt") => loadPackage("fast-jwt");

export const loadYaml = (): typeof import("yaml") => loadPackage("yaml");

export const loadProperties = (): typeof import("dot-properties") => loadPackage("dot-properties");

let x509: X509Library | undefined;

export function loadX509(): X509Library {
  if (x509 !== undefined) return x509;

  const before = new Set(Object.keys(globalThis));
  const packages = ["@peculiar/asn1-schema", "@peculiar/asn1-x509", "asn1"];
  const loaded: X509Library = Object.assign({}, ...packages.map(loadPackage));

  // Their dependency tslib also copies its helpers to the application's global object.
  for (const name of Object.keys(globalThis)) {
    if (!before.has(name)) Reflect.deleteProperty(globalThis, name);
  }
  x509 = loaded;
  return loaded;
}

// Loads the parsers of certificates at first use.
import { loadPackage } from "./loadPackage.ts";

type X509Library = typeof import("@peculiar/asn1-schema") &
  typeof import("@peculiar/asn1-x509") &
  typeof import("asn1");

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

// The notices of the executable cover the native code inside its addons.
import assert from "node:assert/strict";
import { test } from "node:test";
import { findNativeComponents } from "../../src/executable/build/nativeComponents.ts";

const addonWith = (crate: string): Buffer =>
  Buffer.from(`\0/registry/src/index.crates.io-1949cf8c/${crate}/src/lib.rs\0mimalloc: error`);

test("a crate and the allocator are components with a license", () => {
  const urls = findNativeComponents([addonWith("crc32c-0.6.8")]).map(({ purl }) => purl);
  assert.deepEqual(urls, ["pkg:cargo/crc32c@0.6.8", "pkg:github/microsoft/mimalloc"]);
});

test("a crate without a license fails the build", () => {
  assert.throws(() => findNativeComponents([addonWith("new-crate-1.2.3")]), {
    message: "add the license of pkg:cargo/new-crate@1.2.3 to nativeLicenses.txt",
  });
});

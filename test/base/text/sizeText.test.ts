import assert from "node:assert/strict";
import { test } from "node:test";
import { sizeText } from "../../../src/base/text/sizeText.ts";

test("sizes have binary units, unless etcdctl's are requested", () => {
  const sizes = [0, 2.4, 22, 1_000, 1_024, 20_480, 2_500_000, 256 * 2 ** 20, 2 ** 31];
  assert.equal(
    sizes.map((bytes) => sizeText(bytes)).join(", "),
    "0 B, 2 B, 22 B, 1000 B, 1.0 KiB, 20 KiB, 2.4 MiB, 256 MiB, 2.0 GiB",
  );
  assert.equal(
    sizes.map((bytes) => sizeText(bytes, 1000)).join(", "),
    "0 B, 2 B, 22 B, 1.0 kB, 1.0 kB, 20 kB, 2.5 MB, 268 MB, 2.1 GB",
  );
});

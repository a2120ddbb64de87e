// The names and values of cluster settings, as people write them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { normalizeSetting } from "../../src/protocol/config/settings.ts";

test("a value is stored in a form that parses to the same value", () => {
  for (const { name, given, stored } of [
    { name: "storage-quota", given: "2GiB", stored: "2GiB" },
    { name: "storage-quota", given: " 1.5 gi ", stored: "1536MiB" },
    { name: "storage-quota", given: "500MB", stored: "500MB" },
    { name: "storage-quota", given: "2147483648", stored: "2GiB" },
    { name: "storage-quota", given: "OFF", stored: "off" },
    { name: "retention", given: "72h", stored: "72h" },
    { name: "retention", given: "1d12h", stored: "36h" },
    { name: "retention", given: "1h30m", stored: "90m" },
    { name: "retention-min", given: "10,000 revisions", stored: "10000 revisions" },
    { name: "user.a.b.watchers", given: "100", stored: "100" },
    { name: "user.ann.bytes-per-second", given: "5", stored: "5B" },
  ] as const) {
    assert.equal(normalizeSetting(name, given), stored);
    assert.equal(normalizeSetting(name, stored), stored);
  }
});

test("an unknown name or a bad value is rejected with a suggestion", () => {
  for (const [name, given, message] of [
    ["retension", "1h", /Did you mean retention\?/],
    ["quota", "1GB", /Did you mean storage-quota\?/],
    ["--quota-backend-bytes", "1GB", /Did you mean storage-quota\?/],
    ["user.Ann.watcher", "1", /Did you mean user\.Ann\.watchers\?/],
    ["constructor", "1", /Use one of retention, /],
    ["retention", "72", /received "72"\. Did you mean 72h or "72 revisions"\?/],
    ["retention", "3 days", /received "3 days"$/],
    ["retention", "0", /Did you mean off\?/],
    ["retention", "-1h", /must be a duration/],
    ["storage-quota", "2", /Did you mean 2MB or 2GiB\?/],
    ["storage-quota", "2,5GB", /must be a size/],
    ["storage-quota", "99999999TB", /must be a size/],
    ["user.ann.watchers", "1.5", /must be a positive integer/],
    [`user.${"x".repeat(500)}.watchers`, "1", /at most 480 bytes/],
  ] as const) {
    assert.throws(() => normalizeSetting(name, given), message);
  }
});

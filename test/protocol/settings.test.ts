// The names and values of cluster settings, as people write them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { normalizeSetting } from "../../src/protocol/config/settings.ts";

test("a value is stored in a form that parses to the same value", () => {
  for (const [name, given, stored] of [
    ["storage-quota", "2GiB", "2GiB"],
    ["storage-quota", " 1.5 gi ", "1536MiB"],
    ["storage-quota", "500MB", "500MB"],
    ["storage-quota", "2147483648", "2GiB"],
    ["storage-quota", "OFF", "off"],
    ["retention", "72h", "72h"],
    ["retention", "1d12h", "36h"],
    ["retention", "1h30m", "90m"],
    ["retention-min", "10,000 revisions", "10000 revisions"],
    ["user.a.b.watchers", "100", "100"],
    ["user.ann.bytes-per-second", "5", "5B"],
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

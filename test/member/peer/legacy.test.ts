// The translation for peers of earlier releases, against the bytes that those produce.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { decodeMessage, encodeMessage, frameKind } from "../../../src/member/peer/messageFrame.ts";
import { projectRoot } from "../../support/paths.ts";
import { LegacyPeer } from "./legacyPeer.ts";
import { chunk, earlierSamples, samples } from "./sampleMessages.ts";

/** Messages that were added after version 4 have no earlier encoding. */
const legacySamples = samples.filter(({ legacy }) => legacy.length > 0);

const relayed = (payload: Uint8Array): Uint8Array =>
  encodeMessage({ kind: "relayDeliver", member: MemberId(2n), logId: 0, isLong: false, payload });

test("every message is sent and received as the bytes of version 4, also through a relay", () => {
  const peer = new LegacyPeer();
  for (const { message, current, legacy } of legacySamples) {
    assert.deepEqual(peer.send(current), legacy, message.kind);
    assert.deepEqual(peer.receive(legacy), current, message.kind);

    const envelope = peer.send(relayed(current));
    if (message.kind.startsWith("relay")) {
      assert.equal(envelope, undefined, "no second hop");
    } else {
      assert.deepEqual(envelope?.subarray(20), legacy, message.kind);
      assert.deepEqual(peer.receive(envelope), relayed(current), message.kind);
    }
  }

  for (const { message, legacy } of earlierSamples) {
    assert.deepEqual(decodeMessage(peer.receive(legacy)), message);
  }
});

test("a repeated frame follows the version of the current connection", () => {
  const peer = new LegacyPeer();
  const { current, legacy } = samples.find(({ message }) => message === chunk) ?? assert.fail();
  for (const version of [4, 5, 1, 6]) {
    peer.version = version;
    assert.deepEqual(peer.send(current, "sendBulk"), version < 5 ? legacy : current);
  }
});

test("a message of a later release is passed on only to peers that can ignore it", () => {
  const peer = new LegacyPeer();
  const frame = relayed(Buffer.of(1, 200, 1, 0, 0, 0, 0x90));
  assert.equal(peer.send(frame), undefined);
  peer.version = 5;
  assert.equal(peer.send(frame), frame);
});

test("truncated frames and deeply nested JSON reach the member as bad frames", () => {
  const peer = new LegacyPeer();
  const nested = `\x01\x08{"tokens":${"[".repeat(100_000)}${"]".repeat(100_000)}}`;
  for (const frame of [
    Buffer.from(nested),
    ...legacySamples.map(({ legacy }) => legacy.subarray(0, 3)),
  ]) {
    assert.equal(frameKind(peer.receive(frame)), "bad");
  }
});

test("the earlier encodings are imported only where a link is created", () => {
  const folder = join(projectRoot, "src");
  const imports = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) => {
      const names = readFileSync(join(folder, file), "utf8").match(/(?<=\/legacy\/)\w+\.ts(?=")/g);
      return (names ?? []).map((name) => `${basename(file)}: ${name}`);
    });
  assert.deepEqual(imports.sort(), ["network.ts: legacyLink.ts", "peerNetwork.ts: legacyLink.ts"]);
});

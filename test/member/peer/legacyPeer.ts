// The link to one peer of an earlier release.
import { MemberId } from "../../../src/base/brand.ts";
import { LegacyLink } from "../../../src/member/peer/legacy/legacyLink.ts";
import type { PeerLink } from "../../../src/member/peer/link.ts";

const id = MemberId(1n);

export class LegacyPeer {
  version = 4;
  #last: Uint8Array = Buffer.of();
  readonly #keep = (_: MemberId, frame: Uint8Array): boolean => {
    this.#last = frame;
    return true;
  };
  readonly #wire = {
    ...{ send: this.#keep, sendBulk: this.#keep, onFrame: undefined as PeerLink["onFrame"] },
    ...{ versionWith: () => this.version, connected: () => true, close: () => {} },
  };
  readonly #link = Object.assign(new LegacyLink(this.#wire), { onFrame: this.#keep });

  /** @returns what the peer receives. */
  send(frame: Uint8Array, method: "send" | "sendBulk" = "send"): Uint8Array | undefined {
    return this.#link[method](id, frame) ? this.#last : undefined;
  }

  /** @returns what the member receives. */
  receive(frame: Uint8Array): Uint8Array {
    this.#wire.onFrame?.(id, frame);
    return this.#last;
  }
}

// The downgrade in progress, with the target version that a client has requested. It is stored in
// the row "downgrade" of Table.meta. The data format is the same for all versions of the API, so a
// downgrade changes nothing else.
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { type EtcdError, errDowngradeUnderWay, errNoDowngrade } from "../../base/errors.ts";
import { DowngradeAction, type DowngradeRequest } from "../../protocol/proto/maintenanceCodec.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import type { StageRow } from "./members.ts";

const rowKey = Buffer.from("downgrade");

export class Downgrade {
  #target: string | undefined;

  private constructor(target: string | undefined) {
    this.#target = target;
  }

  static load(engine: Engine): Downgrade {
    const row = engine.get(Table.meta, rowKey);
    return new Downgrade(row && utf8Text(row));
  }

  get target(): string | undefined {
    return this.#target;
  }

  /** @returns the error if the request is rejected. A query changes nothing. */
  apply({ action, version }: DowngradeRequest, stage: StageRow): EtcdError | undefined {
    if (action === DowngradeAction.cancel) {
      if (this.#target === undefined) return errNoDowngrade;
      this.#target = undefined;
      stage(Table.meta, rowKey, undefined);
      return undefined;
    }

    if (this.#target !== undefined) return errDowngradeUnderWay;
    if (action !== DowngradeAction.enable) return undefined;
    this.#target = version;
    stage(Table.meta, rowKey, utf8Bytes(version));
    return undefined;
  }
}

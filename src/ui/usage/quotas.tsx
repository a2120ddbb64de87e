// The use of each prefix that has a quota, against its limits.

import { sizeText } from "../../base/text/sizeText.ts";
import {
  isShareOfKeys,
  type QuotaStatus,
  quotaShare,
  quotaWarningShare,
} from "../../protocol/proto/configCodec.ts";
import { Card, KeyLink } from "../kit/parts.tsx";
import { numberText } from "../text/numbers.ts";
import { FigureRow, Figures } from "./figures.tsx";

const quotasListed = 100;

export function Quotas({ quotas }: { readonly quotas: readonly QuotaStatus[] }) {
  const fullest = quotas.toSorted((a, b) => quotaShare(b) - quotaShare(a)).slice(0, quotasListed);
  const aside =
    quotas.length > quotasListed && `the ${quotasListed} fullest of ${numberText(quotas.length)}`;

  return (
    <Card title="Quotas" class="whole" aside={aside}>
      <Figures
        label="Table of quotas"
        columns={["Prefix", "Used", "With overhead", "Keys"]}
        emptyText=""
      >
        {fullest.map((quota) => (
          <QuotaRow key={quota.prefix} quota={quota} />
        ))}
      </Figures>
    </Card>
  );
}

function QuotaRow({ quota }: { readonly quota: QuotaStatus }) {
  const { prefix, usedBytes, bytesMax, keys, keysMax, isCounting } = quota;
  const share = quotaShare(quota);
  const limitKind = isShareOfKeys(quota) ? "keys" : "bytes";
  const against = (format: (value: number) => string, used: number, limit: number): string =>
    limit > 0 ? `${format(used)} of ${format(limit)}` : format(used);

  return (
    <FigureRow
      figures={[
        isCounting ? "counting" : `${Math.floor(100 * share)}% of ${limitKind}`,
        against(sizeText, usedBytes, bytesMax),
        against(numberText, keys, keysMax),
      ]}
    >
      <KeyLink name={prefix} />
      <div class="share" aria-hidden="true">
        <i
          class={share < quotaWarningShare ? "good" : "warn"}
          style={{ width: `${100 * Math.min(1, share)}%` }}
        />
      </div>
    </FigureRow>
  );
}

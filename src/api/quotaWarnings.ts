// The warnings about quotas of prefixes that do not fit into the storage quota or the memory.
import { computeMemoryLimits, supportedMemoryBytes } from "../base/memory/memoryLimits.ts";
import { sizeText } from "../base/text/sizeText.ts";
import type { MemberService } from "../member/service.ts";
import { size } from "../protocol/config/values.ts";

export function* shortageWarnings(member: MemberService): Generator<string> {
  for (const { voter, sumBytes, fittingBytes, neededBytes } of member.config.shortages()) {
    const name = member.members().find(({ id }) => id === voter)?.name || voter?.toString(16);
    const limit = voter === undefined ? "the storage quota" : `the memory of ${name}`;
    const needed =
      voter === undefined
        ? `storage-quota ${size.format(rounded(neededBytes, Math.ceil))}`
        : `a memory budget of ${sizeText(budgetFor(neededBytes))}`;
    const lower =
      fittingBytes < 1 ? "" : `a sum of ${size.format(rounded(fittingBytes, Math.floor))}, or `;

    yield `the quotas of prefixes add up to ${sizeText(sumBytes, 1000)}, which is too much for ${limit}, so one prefix can cause NOSPACE for the others; they would fit with ${lower}${needed}`;
  }
}

/** Rounds to two significant digits. */
function rounded(bytes: number, round: (value: number) => number): number {
  const unit = 10 ** Math.max(0, Math.floor(Math.log10(bytes)) - 1);
  return unit * round(bytes / unit);
}

function budgetFor(indexBytes: number): number {
  let bytes = supportedMemoryBytes;
  while (computeMemoryLimits({ bytes, heapBytes: bytes }).indexBytes < indexBytes) bytes *= 2;
  return bytes;
}

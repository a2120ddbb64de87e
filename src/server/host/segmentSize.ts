// Chooses the largest segment of the log, which the log and the reserve of the disk both follow.
import { chooseSegmentBytes } from "../../member/space/spacePolicy.ts";
import { spaceRules } from "../../member/space/spaceRules.ts";
import { measureSizeBytes } from "../../storage/fileSystemSpace.ts";

export const findSegmentBytes = (logFolder: string): number =>
  chooseSegmentBytes(spaceRules, measureSizeBytes(logFolder));

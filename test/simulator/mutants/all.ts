// The list, in the order of the table.

import { agreementMutants } from "./agreement.ts";
import { backgroundMutants } from "./background.ts";
import { counterMutants } from "./counters.ts";
import { failoverMutants } from "./failover.ts";
import { historyIdMutants } from "./historyId.ts";
import { lockMutants } from "./locks.ts";
import { memberMutants } from "./member.ts";
import { membershipMutants } from "./membership.ts";
import { memoryMutants } from "./memory.ts";
import type { Mutant } from "./mutant.ts";
import { permissionMutants } from "./permissions.ts";
import { quotaMutants } from "./quotas.ts";
import { raftMutants } from "./raft.ts";
import { recoveryMutants } from "./recovery.ts";
import { serviceMutants } from "./service.ts";
import { spaceMutants } from "./space.ts";
import { storeMutants } from "./store.ts";
import { timeMutants } from "./times.ts";
import { watchMutants } from "./watch.ts";
import { writeOrderMutants } from "./writeOrder.ts";

export const allMutants: readonly Mutant[] = [
  ...raftMutants,
  ...failoverMutants,
  ...serviceMutants,
  ...membershipMutants,
  ...memberMutants,
  ...writeOrderMutants,
  ...lockMutants,
  ...counterMutants,
  ...storeMutants,
  ...recoveryMutants,
  ...watchMutants,
  ...backgroundMutants,
  ...memoryMutants,
  ...timeMutants,
  ...historyIdMutants,
  ...agreementMutants,
  ...permissionMutants,
  ...quotaMutants,
  ...spaceMutants,
];

// The log messages by which the simulator observes a member. Some are the start of a longer one.

export const logTexts = {
  arbiterTransfer: "transferring leadership, because this member is an arbiter",
  promotionDelayed: "delaying a promotion until the learner is in sync",
  automaticDefragmentation: "defragmenting automatically: the database is near its quota",
  automaticCompaction: "starting auto",
  freeSpaceDefragmentation: "defragmenting automatically: most of the database's file is free",
  diskShort:
    "disk space is short: rejecting writes that need space; delete keys and compact the history",
  diskNoLongerShort: "disk space is no longer short: accepting all writes",
  earlyCompaction: "compacting history early: the database is near its quota",
  earlyCompactionForSpace: "compacting history early: memory or disk space is short",
  earlyCompactionForPrefix: "compacting history early: the prefix",
  minimumKeepsLess:
    "when space is short, less history may be kept than --auto-compaction-retention asks for",
  minimumStopsWrites:
    "writes have stopped, because the history that retention-min keeps does not fit",
  historyDiffers: "the history of a peer differs",
  stateDiffers: "the state of a peer differs",
} as const;

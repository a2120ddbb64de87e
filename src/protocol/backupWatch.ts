// A backup chooses this ID for its watcher, by which a member recognizes it. The bytes spell
// "BACK".
export const backupWatchId = 0x4241434b;

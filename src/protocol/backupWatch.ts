// A member recognizes the watcher of a backup by this ID. The bytes spell "BACK".
export const backupWatchId = 0x4241434b;

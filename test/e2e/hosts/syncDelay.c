// Preloaded library that slows fsync and fdatasync. Each call waits as many milliseconds as the file
// SYNC_DELAY_FILE has bytes. The size is polled, so truncating the file ends a hang.
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int fd) {
  const char *path = getenv("SYNC_DELAY_FILE");
  struct stat file;
  for (long ms = 0; path && stat(path, &file) == 0 && ms < file.st_size; ms += 20) usleep(20000);
  return syscall(call, fd);
}

int fsync(int fd) { return delayed(SYS_fsync, fd); }
int fdatasync(int fd) { return delayed(SYS_fdatasync, fd); }

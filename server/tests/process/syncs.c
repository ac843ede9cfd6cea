// Preloaded into a member by syncs.rs. A sync fails if the file $FAIL_SYNCS exists and contains the beginning of the
// path that is synced, or, after a "=", the whole path. If it contains "+" and a number, each sync takes this many
// milliseconds longer instead.
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int must_fail(int descriptor) {
  char wanted[PATH_MAX] = "", link[64], path[PATH_MAX] = "";
  FILE *file = fopen(getenv("FAIL_SYNCS"), "r");
  if (!file) return 0;
  size_t length = fread(wanted, 1, sizeof wanted - 1, file);
  fclose(file);
  if (wanted[0] == '+') usleep(1000 * atoi(wanted + 1));
  snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
  if (length == 0 || readlink(link, path, sizeof path - 1) < 0) return 0;
  return wanted[0] == '=' ? strcmp(path, wanted + 1) == 0 : strncmp(path, wanted, length) == 0;
}

static int sync_or_fail(long call, int descriptor) {
  if (!must_fail(descriptor)) return (int)syscall(call, descriptor);
  errno = EIO;
  return -1;
}

int fsync(int descriptor) { return sync_or_fail(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return sync_or_fail(SYS_fdatasync, descriptor); }

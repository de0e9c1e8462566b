// Makes `flock` lock all bytes of a file, as an NFS client does. It is a library for LD_PRELOAD.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

int flock(int descriptor, int operation) {
  short kind = operation & LOCK_SH ? F_RDLCK : operation & LOCK_EX ? F_WRLCK : F_UNLCK;
  struct flock all = {.l_type = kind};
  int result = fcntl(descriptor, operation & LOCK_NB ? F_OFD_SETLK : F_OFD_SETLKW, &all);
  if (result != 0 && errno == EACCES) errno = EWOULDBLOCK;
  return result;
}

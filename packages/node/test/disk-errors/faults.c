// A library for LD_PRELOAD. It makes the Nth call on the files below one folder fail, also the calls of LMDB, and writes a journal
// of their writes and syncs. From the journal, modelled-disk.ts computes what the device holds. So no sync needs to reach the real one.
//
//   DISK_ROOT      the folder
//   DISK_JOURNAL   the file of the journal
//   DISK_ARMED     calls count from the moment at which this file exists
//   DISK_PATTERN   a pattern of the shell for the kind of a call and its path in the folder, as in "sync /data/*"
//   DISK_NTH       which of the calls with that pattern fails, from 1; 0 for none
//   DISK_LATER     what the calls after it do: "succeed", "fail", or "block" in each thread but the first
//
// Each entry of the journal is a line. The bytes of a write follow its line.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define REAL(name) ((typeof(name) *)dlsym(RTLD_NEXT, #name))

/** Gives the calls of all threads one order, which is that of the journal. */
static pthread_mutex_t order = PTHREAD_MUTEX_INITIALIZER;
static const char *root, *armed, *pattern, *later;
static long nth, matches;
static int journal, is_armed, has_failed;

__attribute__((constructor)) static void begin(void) {
  journal = openat(AT_FDCWD, getenv("DISK_JOURNAL"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  armed = getenv("DISK_ARMED");
  later = getenv("DISK_LATER");
  pattern = getenv("DISK_PATTERN");
  nth = atol(getenv("DISK_NTH"));
  root = getenv("DISK_ROOT");
}

static void append(const void *bytes, size_t size) {
  if (syscall(SYS_write, journal, bytes, size) != (long)size) abort();
}

__attribute__((format(printf, 1, 2))) static void note(const char *format, ...) {
  char line[PATH_MAX + 100];
  va_list values;
  va_start(values, format);
  append(line, vsnprintf(line, sizeof line, format, values));
  va_end(values);
}

static int is_below_root(const char *path) {
  if (root == NULL) return 0;
  size_t length = strlen(root);
  return strncmp(path, root, length) == 0 && (path[length] == '/' || path[length] == '\0');
}

/** Whether a descriptor belongs to a file or a folder below the root. If so, sets its path and its status. */
static int is_watched(int file, char path[PATH_MAX], struct stat *status) {
  if (fstat(file, status) != 0 || !(S_ISREG(status->st_mode) || S_ISDIR(status->st_mode))) return 0;
  char link[40];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, PATH_MAX - 1);
  path[length < 0 ? 0 : length] = '\0';
  return is_below_root(path);
}

/** Begins a call, which `leave` ends. Returns whether the call fails, and then sets `errno`. */
static int enter(const char *kind, const char *path, int error) {
  pthread_mutex_lock(&order);
  is_armed = is_armed || access(armed, F_OK) == 0;
  if (!is_armed) return 0;
  if (has_failed && strcmp(later, "block") == 0 && syscall(SYS_gettid) != getpid()) {
    pthread_mutex_unlock(&order);
    for (;;) pause();
  }
  char call[PATH_MAX + 20];
  snprintf(call, sizeof call, "%s %s", kind, path + strlen(root));
  int fails = has_failed ? strcmp(later, "fail") == 0 : fnmatch(pattern, call, 0) == 0 && ++matches == nth;
  has_failed |= fails;
  // A device that stays broken gives the same error for each call.
  if (strcmp(later, "succeed") != 0) error = EIO;
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  note("call %ld %s %s\n", now.tv_sec * 1000 + now.tv_nsec / 1000000, !fails ? "ok" : error == EIO ? "EIO" : "EMFILE", call);
  if (fails) errno = error;
  return fails;
}

static long leave(long result) {
  int error = errno;
  pthread_mutex_unlock(&order);
  errno = error;
  return result;
}

/** The system uses the number of a removed file again, so the journal says when a number begins to mean another file. */
static void note_created(const char *path) {
  struct stat status;
  if (stat(path, &status) == 0) note("create %lu %o\n", status.st_ino, status.st_mode);
}

int open64(const char *path, int flags, ...) {
  va_list values;
  va_start(values, flags);
  int mode = va_arg(values, int);
  va_end(values);
  if (!is_below_root(path)) return openat(AT_FDCWD, path, flags, mode);
  if (enter("open", path, EMFILE)) return leave(-1);
  int existed = access(path, F_OK) == 0;
  int file = openat(AT_FDCWD, path, flags, mode);
  struct stat status;
  if (file >= 0 && !existed) note_created(path);
  else if (file >= 0 && (flags & O_TRUNC) && fstat(file, &status) == 0) note("resize %lu 0\n", status.st_ino);
  return leave(file);
}

int scandir64(const char *path, struct dirent64 ***names, int (*filter)(const struct dirent64 *),
              int (*compare)(const struct dirent64 **, const struct dirent64 **)) {
  if (is_below_root(path) && leave(enter("open", path, EMFILE))) return -1;
  return REAL(scandir64)(path, names, filter, compare);
}

/** A negative position is that of the descriptor. */
static ssize_t write_parts(int file, const struct iovec *parts, int count, off64_t position) {
  char path[PATH_MAX];
  struct stat status;
  if (!is_watched(file, path, &status)) return pwritev64v2(file, parts, count, position, 0);
  // Such a write also syncs. It is the sync that fails, so the bytes are in the cache.
  int syncs = fcntl(file, F_GETFL) & O_DSYNC;
  int fails = enter(syncs ? "write+sync" : "write", path, EIO);
  if (fails && !syncs) return leave(-1);
  ssize_t written = pwritev64v2(file, parts, count, position, 0);
  if (written <= 0) return leave(written);
  if (position < 0) position = lseek64(file, 0, SEEK_CUR) - written;
  note("write %lu %ld %zd\n", status.st_ino, (long)position, written);
  for (size_t left = written; left > 0; parts++) {
    size_t size = parts->iov_len < left ? parts->iov_len : left;
    append(parts->iov_base, size);
    left -= size;
  }
  if (syncs) note("%s %lu %ld %zd\n", fails ? "drop" : "sync", status.st_ino, (long)position, written);
  if (fails) errno = EIO;
  return leave(fails ? -1 : written);
}

ssize_t write(int file, const void *bytes, size_t size) {
  return write_parts(file, &(struct iovec){(void *)bytes, size}, 1, -1);
}

ssize_t pwrite64(int file, const void *bytes, size_t size, off64_t position) {
  return write_parts(file, &(struct iovec){(void *)bytes, size}, 1, position);
}

ssize_t writev(int file, const struct iovec *parts, int count) { return write_parts(file, parts, count, -1); }

ssize_t pwritev64(int file, const struct iovec *parts, int count, off64_t position) {
  return write_parts(file, parts, count, position);
}

int ftruncate64(int file, off64_t size) {
  char path[PATH_MAX];
  struct stat status;
  if (!is_watched(file, path, &status)) return REAL(ftruncate64)(file, size);
  if (enter("resize", path, EIO) || REAL(ftruncate64)(file, size) != 0) return leave(-1);
  note("resize %lu %ld\n", status.st_ino, (long)size);
  return leave(0);
}

static void note_names(const char *path, ino_t folder) {
  DIR *names = opendir(path);
  if (names == NULL) abort();
  for (struct dirent *name; (name = readdir(names)) != NULL;) {
    struct stat status;
    if (strcmp(name->d_name, ".") == 0 || strcmp(name->d_name, "..") == 0) continue;
    if (fstatat(dirfd(names), name->d_name, &status, 0) != 0 || S_ISSOCK(status.st_mode)) continue;
    note("name %lu %s\n", status.st_ino, name->d_name);
  }
  closedir(names);
  note("list %lu\n", folder);
}

int fsync(int file) {
  char path[PATH_MAX];
  struct stat status;
  if (!is_watched(file, path, &status)) return REAL(fsync)(file);
  int fails = enter("sync", path, EIO);
  if (S_ISREG(status.st_mode)) note("%s %lu\n", fails ? "drop" : "sync", status.st_ino);
  else if (!fails) note_names(path, status.st_ino);
  if (fails) errno = EIO;
  return leave(fails ? -1 : 0);
}

int fdatasync(int file) { return fsync(file); }

int mkdir(const char *path, mode_t mode) {
  if (!is_below_root(path)) return REAL(mkdir)(path, mode);
  if (enter("mkdir", path, EIO) || REAL(mkdir)(path, mode) != 0) return leave(-1);
  note_created(path);
  return leave(0);
}

int rename(const char *from, const char *to) {
  if (!is_below_root(to)) return REAL(rename)(from, to);
  return leave(enter("rename", to, EIO) ? -1 : REAL(rename)(from, to));
}

int unlink(const char *path) {
  if (!is_below_root(path)) return REAL(unlink)(path);
  return leave(enter("remove", path, EIO) ? -1 : REAL(unlink)(path));
}

/** Node.js removes files with this function, whose own call of `unlink` stays inside the C library. */
int remove(const char *path) {
  if (!is_below_root(path)) return REAL(remove)(path);
  return leave(enter("remove", path, EIO) ? -1 : REAL(remove)(path));
}

// The builds of Node.js differ in the names by which they call the C library: with the suffix 64, without it, or with a check of
// the arguments. On a 64-bit system, all these names mean the same function.
#define ALIAS(name, target) typeof(name) name __attribute__((alias(#target)))
ALIAS(open, open64);
ALIAS(pwrite, pwrite64);
ALIAS(pwritev, pwritev64);
ALIAS(ftruncate, ftruncate64);
ALIAS(scandir, scandir64);

int __open_2(const char *path, int flags) { return open64(path, flags, 0); }

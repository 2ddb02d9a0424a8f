/* An LD_PRELOAD library that fails each pread of a page that a test has marked as a bad sector.
 * It also refuses hard links, as if every directory were on a disk of its own. */
#define _GNU_SOURCE
#include <errno.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PAGE 4096
static const char MARK[] = "BAD SECTOR";

ssize_t pread64(int fd, void *buffer, size_t count, off64_t offset) {
    for (off64_t page = offset / PAGE * PAGE; page < offset + (off64_t)count; page += PAGE) {
        char start[sizeof MARK - 1];
        if (syscall(SYS_pread64, fd, start, sizeof start, page) != sizeof start) break;
        if (memcmp(start, MARK, sizeof start) == 0) {
            errno = EIO;
            return -1;
        }
    }
    return syscall(SYS_pread64, fd, buffer, count, offset);
}

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags) {
    if (!strstr(from, "/segments/")) return syscall(SYS_linkat, from_dir, from, to_dir, to, flags);
    errno = EXDEV;
    return -1;
}

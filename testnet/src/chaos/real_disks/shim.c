/* Intercepts fsync and fdatasync through LD_PRELOAD. shim.rs builds and controls this library.
 *
 * The file RULE_FILE holds "SERIAL ACTION FIRST LAST PATTERN". Syncs of paths that contain PATTERN
 * are numbered from 1, and from 1 again when SERIAL changes. ACTION applies to the numbers from
 * FIRST to LAST, and the paths of those syncs are appended to HITS_FILE. */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PASS, STOP, FAIL, SKIP, DELAY };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned current_serial, count;

static int action_for(const char *path) {
    unsigned serial, first, last;
    int action;
    char pattern[256];
    FILE *rule = fopen(RULE_FILE, "re");
    if (!rule) return PASS;
    if (fscanf(rule, "%u %d %u %u %255[^\n]", &serial, &action, &first, &last, pattern) != 5) abort();
    fclose(rule);
    if (serial != current_serial) {
        current_serial = serial;
        count = 0;
    }
    if (!strstr(path, pattern) || ++count < first || count > last) return PASS;
    FILE *hits = fopen(HITS_FILE, "ae");
    if (!hits) abort();
    fprintf(hits, "%s\n", path);
    fclose(hits);
    return action;
}

static int intercept(long call, int fd) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0) return syscall(call, fd);
    pthread_mutex_lock(&lock);
    int action = action_for(path);
    /* Holding the lock keeps other threads from starting a later sync. */
    if (action == STOP) raise(SIGSTOP);
    pthread_mutex_unlock(&lock);
    if (action == DELAY) sleep(1);
    if (action == FAIL) {
        errno = EIO;
        return -1;
    }
    return action == SKIP ? 0 : syscall(call, fd);
}

int fsync(int fd) { return intercept(SYS_fsync, fd); }

int fdatasync(int fd) { return intercept(SYS_fdatasync, fd); }

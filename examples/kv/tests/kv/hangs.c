// Replaces fsync with one that blocks while the file $HANGS exists. See faults.rs.
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int wait_then_call(long call, int file) {
    while (access(getenv("HANGS"), F_OK) == 0) usleep(5000);
    return syscall(call, file);
}

int fsync(int file) { return wait_then_call(SYS_fsync, file); }
int fdatasync(int file) { return wait_then_call(SYS_fdatasync, file); }

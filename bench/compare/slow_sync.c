/* Preloaded, it makes every sync of a process 2 ms slower, as on a network disk. */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int fd) {
    usleep(2000);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    usleep(2000);
    return (int)syscall(SYS_fdatasync, fd);
}

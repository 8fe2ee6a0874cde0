/*
 * io_unix_listener.c — see io_unix_listener.h.
 */
#include "io/linux/io_unix_listener.h"

#include "base/mem.h"
#include "base/text.h"
#include "io/linux/io_socket_create.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    LOCK_TRIES = 100,
    LOCK_PAUSE_MS = 10,
    /* A group's entry includes the names of all its members. */
    GROUP_ENTRY_BYTES = 1 << 20,
};

static const gid_t GROUP_UNCHANGED = (gid_t)-1;

struct io_unix_file {
    struct sockaddr_un address;
    dev_t device;
    ino_t inode;
};

/* Finds a group by its name, or else by its number.  Returns false if there is none. */
static bool group_find(const char *name, gid_t *out_group)
{
    struct group entry;
    struct group *found = NULL;
    uint64_t number = 0;
    char *room = mem_alloc(GROUP_ENTRY_BYTES);
    bool is_named = getgrnam_r(name, &entry, room, GROUP_ENTRY_BYTES, &found) == 0 && found != NULL;
    mem_free(room);
    bool is_number = text_to_u64(slice_from(name), &number) && number < GROUP_UNCHANGED;
    *out_group = is_named ? entry.gr_gid : (gid_t)number;
    return is_named || is_number;
}

/* Locks the socket's directory, since a socket that another node has bound but not yet opened looks
 * stale.  Returns the descriptor that holds the lock, or -1.  The start goes on without the lock if
 * the directory is unreadable, or if another program keeps it locked. */
static int directory_lock(struct sockaddr_un address)
{
    /* This does without dirname, because musl 1.2.3's <libgen.h> does not compile as C23. */
    char *slash = strrchr(address.sun_path, '/');
    if (slash != NULL) {
        slash[1] = '\0';
    }
    int fd = open(slash != NULL ? address.sun_path : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (int tries = 0; fd >= 0 && tries < LOCK_TRIES; tries++) {
        if (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) {
            break;
        }
        (void)poll(NULL, 0, LOCK_PAUSE_MS);
    }
    return fd;
}

static int stream_open(void)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    return fd < 0 ? -errno : fd;
}

/* Removes a socket on which nobody listens.  Returns 0 if the path is free now. */
static int stale_remove(const struct sockaddr_un *address)
{
    struct stat about;
    if (lstat(address->sun_path, &about) != 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    if (!S_ISSOCK(about.st_mode)) {
        return -ENOTSOCK;
    }
    int probe = stream_open();
    if (probe < 0) {
        return probe;
    }
    int error = connect(probe, (const struct sockaddr *)address, sizeof(*address)) == 0 ? 0 : errno;
    (void)close(probe);
    if (error == ECONNREFUSED) {
        return unlink(address->sun_path) == 0 ? 0 : -errno;
    }
    /* EAGAIN comes from a listener whose backlog is full, and EPROTOTYPE from a datagram socket. */
    return error == 0 || error == EAGAIN || error == EPROTOTYPE ? -EADDRINUSE : -error;
}

/* Sets the mode of a file that was opened with O_PATH, which fchmod refuses.  Only a machine
 * without /proc has to trust the path. */
static int mode_set(int handle, const char *path, mode_t mode)
{
    char link[sizeof("/proc/self/fd/") + TEXT_I64_BYTES_MAX];
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", handle);
    return chmod(link, mode) == 0 || (errno == ENOENT && chmod(path, mode) == 0) ? 0 : -errno;
}

/* Notes which file the bound socket has, and gives it its group and mode.  Whoever may write to the
 * directory may have put a link there meanwhile, so this works on a descriptor of a socket. */
static int file_claim(struct io_unix_file *file, gid_t group, mode_t mode)
{
    struct stat about;
    int handle = open(file->address.sun_path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (handle < 0) {
        return -errno;
    }
    int status = fstat(handle, &about) != 0 ? -errno : S_ISSOCK(about.st_mode) ? 0 : -ENOTSOCK;
    if (status == 0) {
        file->device = about.st_dev;
        file->inode = about.st_ino;
    }
    if (status == 0 && group != GROUP_UNCHANGED &&
        fchownat(handle, "", (uid_t)-1, group, AT_EMPTY_PATH) != 0) {
        status = -errno;
    }
    if (status == 0 && mode != 0) {
        status = mode_set(handle, file->address.sun_path, mode);
    }
    (void)close(handle);
    return status;
}

/* Removes the file unless another one has taken its place.  If that fails, the next start finds a
 * stale socket. */
static void file_unlink(const struct io_unix_file *file)
{
    struct stat about;
    if (lstat(file->address.sun_path, &about) == 0 && about.st_dev == file->device &&
        about.st_ino == file->inode) {
        (void)unlink(file->address.sun_path);
    }
}

/* Creates the file and listens.  Nobody can connect before the file has its group and mode, because
 * listening comes last. */
static int file_create(int fd, struct io_unix_file *file, gid_t group, mode_t mode)
{
    if (bind(fd, (const struct sockaddr *)&file->address, sizeof(file->address)) != 0) {
        return -errno;
    }
    int status = file_claim(file, group, mode);
    if (status == 0 && listen(fd, IO_LISTEN_BACKLOG) != 0) {
        status = -errno;
    }
    if (status < 0) {
        file_unlink(file);
    }
    return status;
}

int io_make_unix_listener(const struct io_unix_options *options, struct io_unix_file **out_file)
{
    struct io_unix_file file = { .address.sun_family = AF_UNIX };
    gid_t group = GROUP_UNCHANGED;
    size_t size = strlen(options->path);
    if (size >= sizeof(file.address.sun_path)) {
        return -ENAMETOOLONG;
    }
    memcpy(file.address.sun_path, options->path, size);
    if (options->group[0] != '\0' && !group_find(options->group, &group)) {
        return -ESRCH;
    }
    int fd = stream_open();
    if (fd < 0) {
        return fd;
    }
    int lock = directory_lock(file.address);
    int status = stale_remove(&file.address);
    status = status < 0 ? status : file_create(fd, &file, group, options->mode);
    if (lock >= 0) {
        (void)close(lock);
    }
    if (status < 0) {
        (void)close(fd);
        return status;
    }
    *out_file = memcpy(mem_alloc(sizeof(file)), &file, sizeof(file));
    return fd;
}

void io_unix_file_remove(struct io_unix_file *file)
{
    if (file != NULL) {
        file_unlink(file);
    }
    mem_free(file);
}

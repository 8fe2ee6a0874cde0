/*
 * io_unix_listener_test.c — a link takes the place of a Unix socket that has just been bound.
 */
#include "io/linux/io_unix_listener.h"
#include "test.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* This stands in for the C library's bind.  Its header is left out, since its types vary. */
int bind(int fd, const void *address, unsigned size);
int bind(int fd, const void *address, unsigned size)
{
    int status = (int)syscall(SYS_bind, fd, address, size);
    CHECK(status == 0 && rename("link", "db.sock") == 0);
    return status;
}

TEST(the_target_of_a_link_keeps_its_mode)
{
    char home[] = "/tmp/minidb-socket-XXXXXX";
    CHECK(mkdtemp(home) != NULL && chdir(home) == 0);
    CHECK(close(open("secret", O_CREAT | O_WRONLY | O_CLOEXEC, 0600)) == 0);
    CHECK(symlink("secret", "link") == 0);
    const struct io_unix_options options = { .path = "db.sock", .group = "", .mode = 0777 };
    struct io_unix_file *file = NULL;
    int status = io_make_unix_listener(&options, &file);
    struct stat about;
    CHECK(stat("db.sock", &about) == 0 && (about.st_mode & 0777) == 0600);
    CHECK(status == -ENOTSOCK);
    CHECK(unlink("db.sock") == 0 && unlink("secret") == 0 && rmdir(home) == 0);
}

TEST_MAIN

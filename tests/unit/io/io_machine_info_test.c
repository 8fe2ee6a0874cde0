/*
 * io_machine_info_test.c — the limits of cgroups, from files laid out as runtimes lay them out.
 */
#include "io/linux/io_machine_info.h"

#include "test.h"

#include <ftw.h>
#include <sys/stat.h>

enum { PATH_BYTES = 512 };

struct file {
    const char *name, *text;
};

static void put(const char *mount, struct file file)
{
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof(path), "%s/%s", mount, file.name);
    for (char *slash = path + strlen(mount); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    FILE *out = fopen(path, "w");
    CHECK(out != NULL && fputs(file.text, out) >= 0 && fclose(out) == 0);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status;
    (void)kind;
    (void)walk;
    return remove(path);
}

static struct io_quota quota_of(const char *membership, const struct file *files, size_t count)
{
    char mount[] = "/tmp/minidb-cgroup-XXXXXX";
    CHECK(mkdtemp(mount) != NULL);
    for (size_t i = 0; i < count; i++) {
        put(mount, files[i]);
    }
    struct io_quota quota = io_machine_quota_of(membership, mount);
    CHECK_EQ(nftw(mount, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
    return quota;
}

#define ALLOWS(bytes, thousandths, membership, ...)                                                \
    do {                                                                                           \
        const struct file files[] = { __VA_ARGS__ };                                               \
        struct io_quota quota = quota_of(membership, files, sizeof(files) / sizeof(files[0]));     \
        CHECK_EQ(quota.memory_bytes, bytes);                                                       \
        CHECK_EQ(quota.millicores, thousandths);                                                   \
    } while (0)

TEST(only_a_whole_line_of_flags_shows_that_there_is_no_hypervisor)
{
    CHECK(io_machine_lacks_hypervisor("processor\t: 0\nflags\t\t: fpu vmx lahf_lm\nbugs\t:\n"));
    CHECK(!io_machine_lacks_hypervisor("processor\t: 0\nflags\t\t: fpu hypervisor lahf_lm\n"));
    CHECK(!io_machine_lacks_hypervisor("processor\t: 0\nflags\t\t: fpu hypervisor\n"));
    CHECK(!io_machine_lacks_hypervisor("processor\t: 0\nflags\t\t: fpu vme"));
    CHECK(!io_machine_lacks_hypervisor("processor\t: 0\n"));
    CHECK(!io_machine_lacks_hypervisor(""));
}

TEST(a_container_of_version_2)
{
    ALLOWS(1 << 30, 1500, "0::/\n", { "memory.max", "1073741824\n" }, { "memory.high", "max\n" },
           { "cpu.max", "150000 100000\n" });
    ALLOWS(0, 0, "0::/\n", { "memory.max", "max\n" }, { "cpu.max", "max 100000\n" });
}

TEST(the_least_of_a_service_and_its_slices)
{
    ALLOWS(3000, 250, "0::/a.slice/b.slice/db:1.service\n", { "a.slice/memory.max", "5000\n" },
           { "a.slice/b.slice/memory.high", "3000\n" }, { "a.slice/cpu.max", "2500 10000\n" },
           { "a.slice/b.slice/db:1.service/memory.max", "4000\n" },
           { "a.slice/b.slice/db:1.service/cpu.max", "100000 100000\n" },
           { "a.slice/b.slice/db/memory.max", "1\n" });
}

TEST(a_container_of_version_1_has_its_cgroup_at_the_top)
{
    ALLOWS(1 << 28, 500, "5:cpuset:/docker/1f\n4:memory:/docker/1f\n2:cpuacct,cpu:/docker/1f\n",
           { "memory/memory.limit_in_bytes", "268435456\n" }, { "cpu/cpu.cfs_quota_us", "50000\n" },
           { "cpu/cpu.cfs_period_us", "100000\n" });
    ALLOWS(0, 0, "2:cpu:/\n", { "cpu/cpu.cfs_quota_us", "-1\n" },
           { "cpu/cpu.cfs_period_us", "100000\n" });
    ALLOWS(0, 0, "5:cpuset:/x\n", { "cpu/x/cpu.cfs_quota_us", "1000\n" },
           { "cpu/x/cpu.cfs_period_us", "100000\n" });
}

TEST(what_makes_no_sense_is_no_limit)
{
    ALLOWS(0, 0, "", { "memory.max", "1000\n" });
    ALLOWS(0, 0, "\n:\n0::\n0::/", { "memory.max", "1000\n" });
    ALLOWS(0, 0, "0::/\n", { "memory.max", "" }, { "memory.high", "1e9\n" },
           { "cpu.max", "5000 0\n" });
}

TEST_MAIN

// A plugin of qemu's user emulation that counts the instructions of all threads. The count stands in the first eight bytes of
// the file that its argument to=FILE names, also while the program runs. Debian has no header for plugins; these are the few
// functions of their API that are needed.
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

struct block;
void qemu_plugin_register_vcpu_tb_trans_cb(uint64_t id, void (*)(uint64_t id, struct block *));
void qemu_plugin_register_vcpu_tb_exec_cb(struct block *, void (*)(unsigned cpu, void *), int flags, void *);
size_t qemu_plugin_tb_n_insns(const struct block *);

int qemu_plugin_version = 1;
static uint64_t *sum;

static void executed(unsigned cpu, void *n) { __atomic_fetch_add(sum, (uintptr_t)n, __ATOMIC_RELAXED); }

static void translated(uint64_t id, struct block *b)
{
	qemu_plugin_register_vcpu_tb_exec_cb(b, executed, 0, (void *)qemu_plugin_tb_n_insns(b));
}

int qemu_plugin_install(uint64_t id, const void *info, int argc, char **argv)
{
	if (argc != 1 || strncmp(argv[0], "to=", 3) != 0)
		return 1;
	int fd = open(argv[0] + 3, O_RDWR | O_CREAT | O_TRUNC, 0600);
	if (fd < 0 || ftruncate(fd, sizeof *sum) != 0)
		return 1;
	sum = mmap(NULL, sizeof *sum, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	qemu_plugin_register_vcpu_tb_trans_cb(id, translated);
	return sum == MAP_FAILED;
}

// acknowledge PORT answers the clients of TestMQTTPeers on loopback and does nothing else: one read and one write for each
// packet. Its rate shows what the clients and the kernel leave to any broker.
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

static void watch(int epoll, int fd) {
	epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){.events = EPOLLIN, .data.fd = fd});
}

int main(int argc, char **argv) {
	if (argc != 2) return 2;
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[1])), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int listener = socket(AF_INET, SOCK_STREAM, 0), epoll = epoll_create1(0);
	if (bind(listener, (struct sockaddr *)&at, sizeof at) || listen(listener, 1024)) return 1;
	watch(epoll, listener);
	const char connect_kind = 0x10, connack[] = {0x20, 2, 0, 0}, puback[] = {0x40, 2, 0, 1};
	for (;;) {
		struct epoll_event ready[128];
		char packet[4096];
		for (int i = 0, n = epoll_wait(epoll, ready, 128, -1); i < n; i++) {
			int fd = ready[i].data.fd;
			if (fd == listener)
				watch(epoll, accept(listener, NULL, NULL));
			else if (read(fd, packet, sizeof packet) <= 0 || write(fd, packet[0] == connect_kind ? connack : puback, 4) != 4)
				close(fd);
		}
	}
}

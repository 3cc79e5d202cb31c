/* A TUN device that returns each packet after a delay, for bench/delay.py. usage: delay_line DEVICE
   MICROSECONDS It prints a line once the device exists, and ends with its parent. */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { kPacketMax = 65536 + 64, kSecond = 1000000000 };

struct packet {
  struct packet* next;
  int64_t due_ns;
  size_t size;
  char bytes[];
};

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * kSecond + now.tv_nsec;
}

/* With offloads the kernel neither segments packets nor computes checksums, as on a loopback. */
static int open_device(const char* name) {
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
  snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
  const int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0 || ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) != 0)
    err(1, "/dev/net/tun");
  return fd;
}

/* NULL if no packet waits. */
static struct packet* receive(int fd, int64_t delay_ns) {
  struct packet* packet = malloc(sizeof *packet + kPacketMax);
  if (packet == NULL) err(1, "malloc");
  const ssize_t size = read(fd, packet->bytes, kPacketMax);
  if (size < 0) {
    if (errno != EAGAIN) err(1, "read");
    free(packet);
    return NULL;
  }
  *packet = (struct packet){.due_ns = now_ns() + delay_ns, .size = (size_t)size};
  struct packet* trimmed = realloc(packet, sizeof *packet + packet->size);
  return trimmed != NULL ? trimmed : packet;
}

int main(int argc, char** argv) {
  if (argc != 3) errx(2, "usage: delay_line DEVICE MICROSECONDS");
  const int64_t delay_ns = 1000 * atoll(argv[2]);
  struct pollfd device = {.fd = open_device(argv[1]), .events = POLLIN};
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 1);
  if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1}) != 0)
    warn("no real-time priority, so load will lengthen the delay");
  puts("ready");
  fflush(stdout);

  for (struct packet *first = NULL, *last = NULL;;) {
    while (first != NULL && first->due_ns <= now_ns()) {
      struct packet* due = first;
      if (write(device.fd, due->bytes, due->size) < 0) err(1, "write");
      first = due->next;
      free(due);
    }
    struct packet* packet = receive(device.fd, delay_ns);
    if (packet != NULL) {
      *(first == NULL ? &first : &last->next) = packet;
      last = packet;
    } else if (first == NULL) {
      ppoll(&device, 1, NULL, NULL);
    } else {
      const int64_t left = first->due_ns - now_ns();
      if (left > 0) ppoll(&device, 1, &(struct timespec){left / kSecond, left % kSecond}, NULL);
    }
  }
}

// The file system of bench/floor. It answers the requests that a mount gets, and does next to nothing for
// them: it keeps names and sizes in memory, and no content.
//
//   bench_floor MOUNT DIRECTORY fast|sync
//
// Three processes stand in for nodes. Each read fetches 4 KiB from the memory of one of them. With `sync`,
// each create also waits until a leader and one of two followers have flushed a block in DIRECTORY. There is
// no TLS, no checksum and no store. It needs root and FUSE over io_uring, and ends when MOUNT is unmounted.
#include <fcntl.h>
#include <liburing.h>
#include <linux/fuse.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <deque>
#include <functional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "access/fuse/detail/newer.h"
#include "runtime/detail/fuse_queue_protocol.h"

namespace {

using namespace claudefs;
using namespace claudefs::runtime::detail;
using namespace std::chrono_literals;

constexpr std::size_t kBlock = 4096, kMessage = 128, kRequestMost = 128 << 10;
constexpr unsigned kEntriesOfQueue = 16;
constexpr u64 kTrustedSeconds = 8;

void must(bool done, const char* what) {
  if (done) return;
  std::perror((std::string("bench_floor: ") + what).c_str());
  _exit(1);
}

// --- The nodes ---

// Both ends of a connection over loopback.
std::array<int, 2> connection() {
  sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  auto* const at = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const int listener = socket(AF_INET, SOCK_STREAM, 0), near = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  must(bind(listener, at, size) == 0 && listen(listener, 1) == 0 && getsockname(listener, at, &size) == 0 &&
           connect(near, at, size) == 0,
       "connect over loopback");
  const std::array ends{near, accept(listener, nullptr, nullptr)};
  close(listener);
  for (const int end : ends) must(setsockopt(end, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "accept");
  return ends;
}

// Starts a process that serves one connection, and returns the other end.
int start_process(const std::function<void(int)>& serve) {
  const auto [near, far] = connection();
  const pid_t child = fork();
  must(child >= 0, "start a node");
  if (child != 0) return close(far), near;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  serve(far);
  _exit(0);
}

alignas(kBlock) std::array<char, 64 * kBlock> bytes;  // what is sent, received and flushed

bool receive_message(int line) { return recv(line, bytes.data(), kMessage, MSG_WAITALL) == kMessage; }
void send_bytes(int line, std::size_t size) {
  must(send(line, bytes.data(), size, MSG_NOSIGNAL) == static_cast<ssize_t>(size), "send");
}

void serve_reads(int line) {
  for (ssize_t got = 0; (got = recv(line, bytes.data(), bytes.size() / kBlock, 0)) > 0;)
    send_bytes(line, static_cast<std::size_t>(got) * kBlock);  // each byte asks for a block
}

// Writes over blocks that are there, which is the cheapest way to flush.
class Log {
 public:
  explicit Log(const std::string& directory)
      : file_(open(directory.c_str(), O_TMPFILE | O_WRONLY | O_DIRECT | O_DSYNC, 0600)) {
    must(file_ >= 0 && write(file_, bytes.data(), bytes.size()) == std::ssize(bytes), "make a log");
  }
  void flush() {
    must(pwrite(file_, bytes.data(), kBlock, static_cast<off_t>(at_)) == kBlock, "write a log");
    at_ = (at_ + kBlock) % bytes.size();
  }

 private:
  int file_;
  std::size_t at_ = 0;
};

void follow(int line, const std::string& directory) {
  for (Log log(directory); receive_message(line); send_bytes(line, kMessage)) log.flush();
}

void lead(int line, const std::string& directory) {
  std::array<pollfd, 2> followers{};
  std::array<u64, 2> acknowledged{};
  for (pollfd& follower : followers)
    follower = {start_process([&](int from_leader) { follow(from_leader, directory); }), POLLIN, 0};
  Log log(directory);
  for (u64 entry = 1; receive_message(line); ++entry) {
    for (const pollfd& follower : followers) send_bytes(follower.fd, kMessage);
    log.flush();
    while (std::max(acknowledged[0], acknowledged[1]) < entry) {
      must(poll(followers.data(), followers.size(), -1) > 0, "wait for a follower");
      for (std::size_t i = 0; i < followers.size(); ++i)
        if (followers[i].revents != 0)
          must(receive_message(followers[i].fd) && ++acknowledged[i] != 0, "follow");
    }
    send_bytes(line, kMessage);
  }
}

// --- The files ---

struct Entry {
  FuseEntryHead head{};
  std::array<char, kRequestMost> rest{};
  std::array<iovec, 2> parts{{{&head, sizeof head}, {rest.data(), rest.size()}}};
  u16 queue = 0;

  template <class T>
  T fixed() const {
    T out;
    std::memcpy(&out, head.fixed, sizeof out);
    return out;
  }
  template <class T>
  void add(const T& answer) {
    std::memcpy(rest.data() + head.rest_bytes, &answer, sizeof answer);
    head.rest_bytes += sizeof answer;
  }
};

class Files {
 public:
  // Puts the answer into the entry, and returns an errno.
  int answer(const fuse_in_header& in, Entry& entry) {
    entry.head.rest_bytes = 0;
    fuse_attr& inode = inodes_.at(in.nodeid);
    const auto name = [&] { return std::to_string(in.nodeid) + '/' + entry.rest.data(); };
    switch (in.opcode) {
      case FUSE_LOOKUP: {
        const auto found = names_.find(name());
        if (found == names_.end()) return ENOENT;
        return entry.add(entry_of(found->second)), 0;
      }
      case FUSE_CREATE:
        entry.add(make(name(), S_IFREG));
        return entry.add(fuse_open_out{.open_flags = FOPEN_DIRECT_IO}), 0;
      case FUSE_MKDIR:
        return entry.add(make(name(), S_IFDIR)), 0;
      case FUSE_UNLINK:
        return names_.erase(name()) == 1 ? 0 : ENOENT;
      case FUSE_OPEN:
        return entry.add(fuse_open_out{}), 0;
      case FUSE_WRITE: {
        const auto write = entry.fixed<fuse_write_in>();
        inode.size = std::max<u64>(inode.size, write.offset + write.size);
        return entry.add(fuse_write_out{.size = write.size}), 0;
      }
      case FUSE_READ:
        entry.head.rest_bytes = entry.fixed<fuse_read_in>().size;
        return 0;
      case FUSE_SETATTR:
        if ((entry.fixed<fuse_setattr_in>().valid & FATTR_SIZE) != 0)
          inode.size = entry.fixed<fuse_setattr_in>().size;
        [[fallthrough]];
      case FUSE_GETATTR:
        return entry.add(fuse_attr_out{.attr_valid = kTrustedSeconds, .attr = inode}), 0;
      case FUSE_GETXATTR:
        return ENODATA;
      case FUSE_FLUSH:  // a mount needs it to release locks
      case FUSE_RELEASE:
        return 0;
      default:
        return ENOSYS;
    }
  }

 private:
  fuse_entry_out entry_of(u64 id) const {
    return {.nodeid = id, .entry_valid = kTrustedSeconds, .attr_valid = kTrustedSeconds, .attr = inodes_[id]};
  }
  fuse_entry_out make(std::string name, u32 type) {
    const u64 id = names_[std::move(name)] = inodes_.size();
    inodes_.push_back({.ino = id, .mode = type | 0755, .nlink = 1});
    return entry_of(id);
  }

  std::deque<fuse_attr> inodes_{{}, {.ino = FUSE_ROOT_ID, .mode = S_IFDIR | 0755, .nlink = 1}};
  std::unordered_map<std::string, u64> names_;
};

// --- The mount ---

int mount_at(const char* path) {
  using namespace access::fuse::detail;
  const int device = open("/dev/fuse", O_RDWR);
  const std::string options =
      "fd=" + std::to_string(device) + ",rootmode=40000,user_id=0,group_id=0,default_permissions";
  must(device >= 0 && mount("floor", path, "fuse", 0, options.c_str()) == 0, "mount");
  struct {
    fuse_in_header header;
    fuse_init_in init;
  } asked{};
  must(read(device, bytes.data(), bytes.size()) > 0, "read INIT");
  std::memcpy(&asked, bytes.data(), sizeof asked);
  errno = ENOTSUP;
  must((asked.init.flags2 & kOverUring) != 0,
       "FUSE over io_uring is off; docs/mount.md says how to allow it");
  const struct {
    fuse_out_header header;
    fuse_init_out init;
  } agreed{{sizeof agreed, 0, asked.header.unique},
           {.major = FUSE_KERNEL_VERSION,
            .minor = FUSE_KERNEL_MINOR_VERSION,
            .flags = FUSE_ASYNC_READ | FUSE_BIG_WRITES | FUSE_HANDLE_KILLPRIV_V2 | kInitExtended,
            .max_background = 128,
            .max_write = kRequestMost,
            .flags2 = kOverUring}};
  must(write(device, &agreed, sizeof agreed) == sizeof agreed, "answer INIT");
  return device;
}

class Mount {
 public:
  Mount(const char* path, const std::string& directory, bool sync) : sync_(sync) {
    for (std::size_t i = 0; i < kNodes; ++i) links_[i] = {start_process(serve_reads), 1, kBlock};
    links_[kNodes] = {start_process([&](int line) { lead(line, directory); }), kMessage, kMessage};
    errno = -io_uring_queue_init(4096, &ring_,
                                 IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER |
                                     IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG);
    must(errno == 0, "make an io_uring");
    device_ = mount_at(path);
    for (u16 queue = 0; queue < sysconf(_SC_NPROCESSORS_CONF); ++queue)
      for (unsigned i = 0; i < kEntriesOfQueue; ++i) {
        entries_.emplace_back().queue = queue;
        submit(entries_.back(), FuseCommand::add_entry);
      }
    for (std::size_t i = 0; i < links_.size(); ++i) receive(i);
  }

  void run() {
    for (;; send_requests()) {
      wait();
      for (io_uring_cqe* done = nullptr; io_uring_peek_cqe(&ring_, &done) == 0;
           io_uring_cqe_seen(&ring_, done)) {
        if (done->res < 0) return;  // unmounted
        if (done->user_data < links_.size())
          received(done->user_data, static_cast<std::size_t>(done->res));
        else
          take(*static_cast<Entry*>(io_uring_cqe_get_data(done)));
      }
    }
  }

 private:
  static constexpr std::size_t kNodes = 3;
  struct Link {
    int line = -1;
    std::size_t request_bytes = 0, answer_bytes = 0;
    std::size_t unsent = 0, arrived = 0;  // bytes
    std::deque<Entry*> waiting;
  };

  // Looks for a while before it sleeps, as a mount does.
  void wait() {
    io_uring_submit(&ring_);
    const auto end = std::chrono::steady_clock::now() + 100us;
    while (io_uring_cq_ready(&ring_) == 0 &&
           (IO_URING_READ_ONCE(*ring_.sq.kflags) & IORING_SQ_TASKRUN) == 0 &&
           std::chrono::steady_clock::now() < end)
      sched_yield();
    if (io_uring_cq_ready(&ring_) == 0) io_uring_submit_and_wait(&ring_, 1);
  }
  void submit(Entry& entry, FuseCommand command) {
    io_uring_sqe* const sqe = io_uring_get_sqe(&ring_);
    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, device_, entry.parts.data(), 2, 0);
    sqe->cmd_op = static_cast<u32>(command);
    const FuseCommandBody body{0, entry.head.request, entry.queue, {}};
    std::memcpy(sqe->cmd, &body, sizeof body);
    io_uring_sqe_set_data(sqe, &entry);
  }
  void take(Entry& entry) {
    fuse_in_header in{};
    std::memcpy(&in, entry.head.header, sizeof in);
    const int error = files_.answer(in, entry);
    const fuse_out_header out{static_cast<u32>(sizeof out + entry.head.rest_bytes), -error, in.unique};
    std::memcpy(entry.head.header, &out, sizeof out);
    const bool commits = sync_ && in.opcode == FUSE_CREATE;
    if (in.opcode != FUSE_READ && !commits) return submit(entry, FuseCommand::answer_and_fetch);
    Link& link = links_[commits ? kNodes : entry.fixed<fuse_read_in>().offset / kBlock % kNodes];
    link.unsent += link.request_bytes;
    link.waiting.push_back(&entry);
  }
  void send_requests() {
    for (Link& link : links_)
      if (link.unsent != 0) send_bytes(link.line, std::exchange(link.unsent, 0));
  }
  void receive(std::size_t link) {
    io_uring_sqe* const sqe = io_uring_get_sqe(&ring_);
    io_uring_prep_recv(sqe, links_[link].line, bytes.data(), bytes.size(), 0);
    io_uring_sqe_set_data64(sqe, link);
  }
  void received(std::size_t number, std::size_t size) {
    errno = ECONNRESET;
    must(size != 0, "a node has ended");
    Link& link = links_[number];
    for (link.arrived += size; link.arrived >= link.answer_bytes; link.arrived -= link.answer_bytes) {
      submit(*link.waiting.front(), FuseCommand::answer_and_fetch);
      link.waiting.pop_front();
    }
    receive(number);
  }

  const bool sync_;
  std::array<Link, kNodes + 1> links_;  // the last one leads to the leader
  io_uring ring_{};
  int device_ = -1;
  std::deque<Entry> entries_;
  Files files_;
};

}  // namespace

int main(int count, char** words) {
  if (count != 4) {
    std::fputs("usage: bench_floor MOUNT DIRECTORY fast|sync\n", stderr);
    return 2;
  }
  Mount(words[1], words[2], std::string_view(words[3]) == "sync").run();
}

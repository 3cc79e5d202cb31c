#include "manage/local/mount_socket.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <cstring>

#include "wire/codec.h"

namespace claudefs::manage {
namespace {

constexpr u64 kMessageMost = 1_GiB;
constexpr u64 kQuestionMost = 64_KiB;
constexpr int kPatienceSeconds = 30;
constexpr int kQuestionSeconds = 2;  // others wait meanwhile
constexpr std::chrono::milliseconds kTryAgainAfter{50};

// The name is abstract: it is in no directory, and goes with the process. Every container in the network
// namespace can reach that, so CLAUDEFS_MOUNT_SOCKETS can name a directory instead.
class MountAddress {
 public:
  explicit MountAddress(const std::string& device) {
    std::string name = "claudefs-mount-" + device;
    const char* const directory = std::getenv("CLAUDEFS_MOUNT_SOCKETS");
    if (directory != nullptr && *directory != '\0') {
      // Its own path may be too long for an address. If it cannot be opened, the address is invalid.
      directory_ = ::open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
      name = "/proc/self/fd/" + std::to_string(directory_) + "/" + name;
    } else {
      name.insert(0, 1, '\0');
    }
    const std::size_t length = name.copy(address_.sun_path, sizeof address_.sun_path - 1);
    size_ = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length);
  }
  MountAddress(const MountAddress&) = delete;
  MountAddress& operator=(const MountAddress&) = delete;
  ~MountAddress() {
    const int error = errno;
    if (directory_ >= 0) ::close(directory_);
    errno = error;
  }

  bool connect(int socket) const { return ::connect(socket, generic(), size_) == 0; }
  bool bind(int socket) const {
    if (directory_ >= 0) remove_if_stale();
    return ::bind(socket, generic(), size_) == 0;
  }

 private:
  const sockaddr* generic() const { return reinterpret_cast<const sockaddr*>(&address_); }
  void remove_if_stale() const {
    const int probe = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (probe < 0) return;
    if (!connect(probe) && errno == ECONNREFUSED) ::unlink(address_.sun_path);
    ::close(probe);
  }

  int directory_ = -1;
  sockaddr_un address_{.sun_family = AF_UNIX, .sun_path = {}};
  socklen_t size_ = 0;
};

void set_patience(int connection, int seconds) {
  const timeval limit{.tv_sec = seconds, .tv_usec = 0};
  (void)::setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  (void)::setsockopt(connection, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

// The size of a message, with room for one descriptor.
struct Envelope {
  explicit Envelope(u64& size) : piece{&size, sizeof size} {
    message.msg_iov = &piece;
    message.msg_iovlen = 1;
  }
  void take_descriptor() {
    message.msg_control = control;
    message.msg_controllen = sizeof control;
  }
  iovec piece;
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr message{};
};

Error lost() { return {Errc::connection_lost, "the other process has ended, or hangs"}; }

Result<Buffer> receive_at_most(int connection, u64 most, int* descriptor) {
  u64 size = 0;
  Envelope envelope(size);
  envelope.take_descriptor();
  const ssize_t got =
      TEMP_FAILURE_RETRY(::recvmsg(connection, &envelope.message, MSG_CMSG_CLOEXEC | MSG_WAITALL));
  int attached = -1;
  if (const cmsghdr* with = CMSG_FIRSTHDR(&envelope.message); got > 0 && with != nullptr)
    std::memcpy(&attached, CMSG_DATA(with), sizeof attached);
  if (descriptor != nullptr)
    *descriptor = attached;
  else if (attached >= 0)
    ::close(attached);
  if (got != sizeof size || size > most) return fail(lost());
  Buffer body = Buffer::allocate(size);
  for (std::size_t at = 0; at < size;) {
    const ssize_t more = ::recv(connection, body.data() + at, size - at, 0);
    if (more < 0 && errno == EINTR) continue;
    if (more <= 0) return fail(lost());
    at += static_cast<std::size_t>(more);
  }
  return body;
}

Result<ucred> other_side(int connection) {
  ucred out{};
  socklen_t size = sizeof out;
  if (::getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &out, &size) != 0) return fail(lost());
  return out;
}

std::vector<u32> groups_of_other_side(int connection) {
  std::vector<u32> out(NGROUPS_MAX);
  auto size = static_cast<socklen_t>(out.size() * sizeof out[0]);
  if (::getsockopt(connection, SOL_SOCKET, SO_PEERGROUPS, out.data(), &size) != 0) return {};
  out.resize(size / sizeof out[0]);
  return out;
}

Result<AskedMount> read_question(int connection) {
  set_patience(connection, kQuestionSeconds);
  TRY_ASSIGN(const ucred peer, other_side(connection));
  TRY_ASSIGN(const Buffer body, receive_at_most(connection, kQuestionMost, nullptr));
  AskedMount out;
  TRY_ASSIGN(out.question, wire::decode<MountQuestion>(body));
  out.connection = connection;
  out.pid = static_cast<u32>(peer.pid);
  out.caller = {peer.uid, peer.gid, groups_of_other_side(connection)};
  out.may_take_over = peer.uid == 0 || peer.uid == ::geteuid();
  set_patience(connection, kPatienceSeconds);
  return out;
}

// If it fails, errno says why.
bool listen_as(int socket, const std::string& device) {
  return MountAddress(device).bind(socket) && ::listen(socket, 16) == 0;
}

}  // namespace

std::unique_ptr<MountSocket> MountSocket::open(runtime::Executor& executor, const std::string& device,
                                               Answer answer) {
  std::unique_ptr<MountSocket> out(new MountSocket);
  out->socket_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (out->socket_ < 0) return nullptr;
  out->listens_ = listen_as(out->socket_, device);
  if (!out->listens_ && errno != EADDRINUSE) return nullptr;
  out->waiting_ = std::thread(
      [socket = out->socket_, &ending = out->ending_, &executor, answer, device, &listens = out->listens_] {
        // The kernel gives the number of an ended mount to the next, and the process behind the first may
        // still be busy with its end.
        for (; !listens && !ending; listens = listen_as(socket, device))
          std::this_thread::sleep_for(kTryAgainAfter);
        while (!ending) {
          const int connection = ::accept4(socket, nullptr, nullptr, SOCK_CLOEXEC);
          if (connection < 0) {  // the process may lack descriptors or memory for a while
            if (!ending) std::this_thread::sleep_for(kTryAgainAfter);
            continue;
          }
          if (const Result<AskedMount> asked = read_question(connection))
            executor.post_remote([answer, asked = *asked] { answer(asked); });
          else
            ::close(connection);
        }
      });
  return out;
}

MountSocket::~MountSocket() {
  ending_ = true;
  if (socket_ >= 0) ::shutdown(socket_, SHUT_RDWR);  // ends the wait of the thread
  if (waiting_.joinable()) waiting_.join();
  if (socket_ >= 0) ::close(socket_);
}

static Result<int> send_question(const access::fuse::Mounted& mounted, const MountQuestion& question,
                                 int socket_flags) {
  const int connection = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | socket_flags, 0);
  if (connection < 0) return fail_errno(errno, "open a socket");
  set_patience(connection, kPatienceSeconds);
  const bool connected = MountAddress(mounted.device).connect(connection);
  const Result<ucred> server = connected ? other_side(connection) : fail(lost());
  if (!server || (server->uid != 0 && server->uid != mounted.owner)) {
    ::close(connection);
    return fail(Errc::unsupported,
                "the process that serves this mount does not answer: it is of an older release, or hangs. "
                "Unmount, and mount again");
  }
  if (const Result<void> sent = send_message(connection, wire::encode(question)); !sent) {
    ::close(connection);
    return fail(sent.error());
  }
  return connection;
}

Result<int> ask_mount(const access::fuse::Mounted& mounted, const MountQuestion& question) {
  return send_question(mounted, question, 0);
}

Result<int> ask_mount_briefly(const access::fuse::Mounted& mounted, const MountQuestion& question) {
  TRY_ASSIGN(const int connection, send_question(mounted, question, SOCK_NONBLOCK));
  (void)::fcntl(connection, F_SETFL, 0);
  set_patience(connection, 1);
  return connection;
}

Result<MountAnswer> ask_behind_mount(const std::string& mount_point, const MountQuestion& question) {
  TRY_ASSIGN(const access::fuse::Mounted mounted, access::fuse::find_mount(mount_point));
  return ask_behind_mount(mounted, question);
}

Result<MountAnswer> ask_behind_mount(const access::fuse::Mounted& mounted, const MountQuestion& question) {
  TRY_ASSIGN(const int connection, ask_mount(mounted, question));
  const Result<Buffer> body = receive_message(connection);
  ::close(connection);
  if (!body) return fail(body.error());
  TRY_ASSIGN(MountAnswer answer, wire::decode<MountAnswer>(*body));
  if (answer.code != Errc::ok) return fail(answer.code, answer.error);
  return answer;
}

Result<void> send_message(int connection, const Buffer& body, int descriptor) {
  u64 size = body.size();
  Envelope envelope(size);
  if (descriptor >= 0) {
    envelope.take_descriptor();
    cmsghdr* attached = CMSG_FIRSTHDR(&envelope.message);
    attached->cmsg_level = SOL_SOCKET;
    attached->cmsg_type = SCM_RIGHTS;
    attached->cmsg_len = CMSG_LEN(sizeof descriptor);
    std::memcpy(CMSG_DATA(attached), &descriptor, sizeof descriptor);
  }
  if (::sendmsg(connection, &envelope.message, MSG_NOSIGNAL) != sizeof size) return fail(lost());
  for (std::size_t at = 0; at < body.size();) {
    const ssize_t sent = ::send(connection, body.data() + at, body.size() - at, MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) continue;
    if (sent <= 0) return fail(lost());
    at += static_cast<std::size_t>(sent);
  }
  return {};
}

Result<Buffer> receive_message(int connection, int* descriptor) {
  return receive_at_most(connection, kMessageMost, descriptor);
}

}  // namespace claudefs::manage

#include "app/mount/handover.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <csignal>
#include <thread>

#include "app/manage.h"
#include "app/mount/thread_states.h"
#include "manage/local/mount_socket.h"
#include "wire/codec.h"

namespace claudefs::app {

Result<void> send_handover(int connection, int device, const MountHandover& handover) {
  return send_message(connection, wire::encode(handover), device);
}

bool is_taken_now(int connection) {
  std::byte answer{};
  return ::recv(connection, &answer, 1, MSG_DONTWAIT | MSG_PEEK) == 1;
}

bool is_taken(int connection) {
  std::byte answer{};
  if (TEMP_FAILURE_RETRY(::recv(connection, &answer, 1, MSG_PEEK)) == 1) return true;
  // The answer may come at this very moment. After the shutdown, it is either here or cannot be sent.
  ::shutdown(connection, SHUT_RDWR);
  return is_taken_now(connection);
}

void say_released(int connection) {
  std::byte message{};
  (void)::recv(connection, &message, 1, MSG_DONTWAIT);  // unread, it would make the close a reset
  (void)::send(connection, &message, 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted, unsigned timeout_seconds) {
  TakenMount out;
  out.number = mounted.device;
  TRY_ASSIGN(out.connection,
             ask_mount(mounted, {.hand_over = true, .supports_idmap = true, .supports_passthrough = true}));
  pollfd offer{.fd = out.connection, .events = POLLIN, .revents = 0};
  const int timeout_ms = static_cast<int>(std::min<u64>(u64{timeout_seconds} * 1000, INT_MAX));
  if (timeout_ms != 0 && TEMP_FAILURE_RETRY(::poll(&offer, 1, timeout_ms)) == 0)
    return fail(
        Errc::timed_out,
        fmt::format("the mount's process has not committed its changes within {} s, and keeps the mount: "
                    "see `claudefs status`, or give a longer --timeout",
                    timeout_seconds));
  TRY_ASSIGN(const Buffer body, receive_message(out.connection, &out.device));
  TRY_ASSIGN(out.handover, wire::decode<MountHandover>(body));
  if (!out.handover.refused.empty()) return fail(Errc::busy, out.handover.refused);
  return out;
}

static bool has_died(const TakenMount& taken) {
  ucred peer{};
  socklen_t size = sizeof peer;
  return ::getsockopt(taken.connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.pid > 0 &&
         (is_ending(static_cast<u32>(peer.pid)).value_or(false) ||
          (::kill(peer.pid, 0) != 0 && errno == ESRCH));
}

// The old process waits 30 s before it serves again. If it has died sooner, its offer stands.
static Result<void> check_ended_offer(const TakenMount& taken) {
  constexpr std::chrono::seconds kOfferStandsFor{25};
  if (has_died(taken) && std::chrono::steady_clock::now() - taken.asked_at < kOfferStandsFor) return {};
  return fail(
      Errc::timed_out,
      "the mount's old process does not wait for this one any more: see `claudefs status`, and try again");
}

Result<void> check_still_offered(const TakenMount& taken) {
  std::byte nothing{};
  if (::recv(taken.connection, &nothing, 1, MSG_DONTWAIT | MSG_PEEK) == 0) return check_ended_offer(taken);
  return {};
}

Result<void> say_taken(const TakenMount& taken) {
  const std::byte answer{1};
  if (::send(taken.connection, &answer, 1, MSG_NOSIGNAL) != 1) return check_ended_offer(taken);
  return {};
}

// An older release may wait at its exit for a request that only this process can answer. It has closed its
// connections by then, so the limit costs only time.
bool wait_until_released(const TakenMount& taken) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(2);
  for (std::byte released{};; std::this_thread::sleep_for(std::chrono::microseconds(500))) {
    const bool is_over = has_died(taken) || std::chrono::steady_clock::now() >= deadline;
    if (::recv(taken.connection, &released, 1, MSG_DONTWAIT) == 1) return true;
    if (is_over) return false;
  }
}

}  // namespace claudefs::app

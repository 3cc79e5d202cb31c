#include "app/handover.h"

#include <sys/socket.h>
#include <unistd.h>

#include "app/mount_socket.h"
#include "wire/codec.h"

namespace claudefs::app {

Result<void> send_handover(int connection, int device, const MountHandover& handover) {
  return send_message(connection, wire::encode(handover), device);
}

bool is_taken(int connection) {
  std::byte answer{};
  return ::recv(connection, &answer, 1, 0) == 1;
}

Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted) {
  TakenMount out;
  out.number = mounted.device;
  TRY_ASSIGN(out.connection, ask_mount(mounted, {.hand_over = true, .trash = {}}));
  TRY_ASSIGN(const Buffer body, receive_message(out.connection, &out.device));
  TRY_ASSIGN(out.handover, wire::decode<MountHandover>(body));
  if (!out.handover.refused.empty()) return fail(Errc::busy, out.handover.refused);
  return out;
}

void say_taken(int connection) {
  const std::byte answer{1};
  (void)!::send(connection, &answer, 1, MSG_NOSIGNAL);
}

}  // namespace claudefs::app

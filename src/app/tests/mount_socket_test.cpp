// Goal: programs reach the process behind a mount. Method: real sockets, the answers are not looked at.
#include "manage/local/mount_socket.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "app/manage.h"
#include "runtime/reactor.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

// The kernel has given the number of an ended mount to a new one.
TEST(MountSocket, a_mount_is_reached_once_an_older_one_has_left_the_name) {
  const auto reactor = runtime::Reactor::create({});
  ASSERT_TRUE(reactor.has_value());
  const access::fuse::Mounted mounted{.device = "test:" + std::to_string(::getpid()), .owner = ::geteuid()};
  const auto open = [&] {
    return MountSocket::open((*reactor)->env().executor(), mounted.device,
                             [](AskedMount asked) { ::close(asked.connection); });
  };
  std::unique_ptr<MountSocket> older = open();
  const std::unique_ptr<MountSocket> newer = open();
  ASSERT_NE(newer, nullptr);
  EXPECT_TRUE(older->is_listening());
  EXPECT_FALSE(newer->is_listening());
  older.reset();
  Result<int> connection = fail(Errc::unavailable, "not asked");
  const auto end = std::chrono::steady_clock::now() + 10s;
  while (!connection && std::chrono::steady_clock::now() < end) connection = ask_mount(mounted, {});
  ASSERT_TRUE(connection.has_value()) << connection.error().text;
  ::close(*connection);
}

}  // namespace
}  // namespace claudefs::app

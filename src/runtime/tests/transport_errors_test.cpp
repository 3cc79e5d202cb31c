// Goal: no socket error looks like a peer's verdict, which would end a client's session.
#include <gtest/gtest.h>

#include <cerrno>

#include "runtime/detail/tcp_stream.h"

namespace claudefs::runtime::transport_errors_test {

TEST(TransportErrors, are_retryable_and_keep_their_cause) {
  for (int value = 1; value <= EHWPOISON; ++value) {
    const Error error = detail::fail_transport(value, "connect").error();
    const bool interrupted = value == ECANCELED || value == EINTR;
    EXPECT_TRUE(interrupted ? error.code == Errc::cancelled : is_retryable(error.code)) << error.text;
    EXPECT_EQ(error.text, fail_errno(value, "connect").error().text);
  }
}

}  // namespace claudefs::runtime::transport_errors_test

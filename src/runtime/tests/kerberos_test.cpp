// Goal: users are found by their names, and a server without keys says so. Method: what every system has; the
// cluster test `kerberos` has real tickets.
#include "runtime/kerberos.h"

#include <gtest/gtest.h>

namespace claudefs::runtime {
namespace {

TEST(Kerberos, knows_the_users_of_the_system) {
  const std::unique_ptr<Kerberos> kerberos = system_kerberos("");
  const Result<std::optional<SystemUser>> root = kerberos->find_user("root");
  ASSERT_TRUE(root && *root);
  EXPECT_EQ((*root)->uid, 0u);
  EXPECT_EQ((*root)->groups.at(0), (*root)->gid);
  const Result<std::optional<SystemUser>> nobody = kerberos->find_user("no such user");
  ASSERT_TRUE(nobody);
  EXPECT_FALSE(*nobody);
  EXPECT_EQ(kerberos->find_group("root").value(), 0u);
  EXPECT_EQ(kerberos->find_group("no such group").value(), std::nullopt);
}

TEST(Kerberos, says_why_nobody_can_be_accepted) {
  const std::unique_ptr<Kerberos> kerberos = system_kerberos("/nowhere/keytab");
  const Result<void> ready = kerberos->check();
  ASSERT_FALSE(ready);
  EXPECT_EQ(ready.error().code, Errc::not_configured);
  const KerberosAnswer answer = kerberos->accept(as_bytes(std::string_view("no ticket")));
  EXPECT_EQ(answer.session, nullptr);
  EXPECT_NE(answer.major, 0u);
  EXPECT_FALSE(answer.error.empty());
}

}  // namespace
}  // namespace claudefs::runtime

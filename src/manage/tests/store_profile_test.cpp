// Sources of credentials, without contacting any.
#include <gtest/gtest.h>

#include "manage/core/store_credentials.h"

namespace claudefs::manage {
namespace {

TEST(StoreProfile, NeverActsAsTheBaseUserOfARole) {
  const std::string keys = "[default]\naws_access_key_id = k\naws_secret_access_key = s\nrole_arn = r\n";
  EXPECT_EQ(read_profile(keys + "source_profile = default\n", "default").error().code, Errc::not_configured);
  const StoreProfile web = read_profile(keys + "web_identity_token_file = t\n", "default").value();
  EXPECT_TRUE(web.keys.key.empty() && web.token_file == "t");
}

TEST(StoreProfile, FindsStsInItsPartition) {
  EXPECT_EQ(sts_endpoint(""), "https://sts.amazonaws.com");
  EXPECT_EQ(sts_endpoint("eu-west-1"), "https://sts.eu-west-1.amazonaws.com");
  EXPECT_EQ(sts_endpoint("cn-north-1"), "https://sts.cn-north-1.amazonaws.com.cn");
}

TEST(StoreProfile, SendsAContainersTokenInClearOnlyToThisMachine) {
  for (const char* url :
       {"https://issuer.example/x", "http://127.0.0.2:80/x", "http://[::1]:8/", "http://localhost"})
    EXPECT_TRUE(is_container_endpoint(url)) << url;
  for (const char* url : {"", "http://", "file:///x", "http://issuer.example/", "http://127.0.0.1.example/",
                          "http://localhost:80@issuer.example/", "http://issuer.example#localhost"})
    EXPECT_FALSE(is_container_endpoint(url)) << url;
}

}  // namespace
}  // namespace claudefs::manage

// Goal: keys are those of RFC 7914, and figures from a damaged or malicious file cost nothing.
#include "codec/passphrase.h"

#include <gtest/gtest.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include "base/hex.h"

namespace claudefs::codec {
namespace {

std::string derived(std::string_view passphrase, std::string_view salt, PassphraseCost cost) {
  const Result<SecretKey> key = key_from_passphrase(passphrase, as_bytes(salt), cost);
  return key ? hex_text(key->bytes) : key.error().text;
}

TEST(Passphrase, GivesTheKeysOfTheStandard) {
  EXPECT_EQ(derived("", "", {4, 1, 1}), "77d6576238657b203b19ca42c18a0497f16b4844e3074ae8dfdffa3fede21442");
  EXPECT_EQ(derived("pleaseletmein", "SodiumChloride", {14, 8, 1}),
            "7023bdcb3afd7348461c06cd81fd38ebfda8fbba904f8e3ea9b543f6545da1f2");
}

TEST(Passphrase, TheErrorNamesFipsMode) {
  ASSERT_EQ(EVP_default_properties_enable_fips(nullptr, 1), 1);
  const std::string text = derived("", "", {4, 1, 1});
  ASSERT_EQ(EVP_default_properties_enable_fips(nullptr, 0), 1);
  ERR_clear_error();
  EXPECT_TRUE(text.contains("FIPS mode")) << text;
}

TEST(Passphrase, CostsThatAreTooHighAreRefusedAtOnce) {
  for (const PassphraseCost cost :
       {PassphraseCost{31, 8, 1}, PassphraseCost{17, 1000, 1}, PassphraseCost{17, 8, 17},
        PassphraseCost{0, 8, 1}, PassphraseCost{17, 0, 1}, PassphraseCost{17, 8, 0},
        PassphraseCost{255, ~0u, ~0u}})
    EXPECT_EQ(key_from_passphrase("x", {}, cost).error().code, Errc::unsupported);
}

}  // namespace
}  // namespace claudefs::codec

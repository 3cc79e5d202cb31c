// Goal: any file with credentials gives keys of the profile that was asked for, or an error. So does whatever
// an issuer sends. Keys become fields of requests, so they must stay within a line.
#include <cstdint>

#include "base/check.h"
#include "manage/core/store_credentials.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto is_line = [](const std::string& value) {
    return value.find_first_of("\r\n") == std::string::npos;
  };
  const auto are_sound = [&is_line](const objects::S3Credentials& keys) {
    return !keys.key.empty() && !keys.secret.empty() && is_line(keys.key) && is_line(keys.secret) &&
           is_line(keys.token);
  };
  if (const auto found = manage::read_profile(text, "default"))
    CFS_CHECK(is_line(found->command) &&
              (!found->command.empty() || !found->token_file.empty() || found->container_role ||
               found->instance_role || are_sound(found->keys)));
  if (const auto printed = manage::parse_json_credentials(text)) CFS_CHECK(are_sound(printed->keys));
  if (const auto issued = manage::parse_sts_credentials(text)) CFS_CHECK(are_sound(issued->keys));
  (void)manage::is_container_endpoint(text);
  // What stands behind another profile's name does not count.
  const auto before = manage::read_profile(text, "default");
  const auto after = manage::read_profile(text + "\n[other]\naws_access_key_id = x\n", "default");
  CFS_CHECK(before.has_value() == after.has_value() && (!before || before->keys.key == after->keys.key));
  return 0;
}

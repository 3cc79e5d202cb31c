#include "app/server/operator_key.h"

#include <algorithm>
#include <sstream>

#include <fmt/format.h>

#include "app/process/process.h"
#include "bootstrap/user_file.h"

namespace claudefs::app {
namespace {

constexpr std::size_t kOperatorKeyMin = 32;

std::vector<std::string> keys_in(const std::string& text) {
  std::vector<std::string> keys;
  std::istringstream words(text);
  for (std::string word; words >> word;) keys.push_back(word);
  if (!keys.empty() && keys.front().size() < kOperatorKeyMin) keys.clear();
  return keys;
}

// After the keys come the forms in which earlier releases may have read them.
std::vector<std::string> key_readings(const std::string& bytes) {
  const std::vector<std::string> keys = keys_in(decode_user_text(bytes).value_or(""));
  std::vector<std::string> all = keys;
  for (const std::string& key : keys) all.push_back(bootstrap::kUtf8ByteOrderMark + key);
  std::ranges::copy(keys_in(bytes), std::back_inserter(all));
  return all;
}

}  // namespace

node::KeySource OperatorKey::preferred() const {
  if (!command.empty()) return node::KeySource::key_command;
  return file.empty() ? node::KeySource::cluster_file : node::KeySource::key_file;
}

Result<std::vector<std::string>> OperatorKey::read(node::KeySource source) const {
  if (source == node::KeySource::passphrase) return fail(Errc::locked, "it needs its passphrase");
  const bool is_file = source == node::KeySource::key_file;
  if ((is_file ? file : command).empty())
    return fail(Errc::not_configured,
                fmt::format("the server needs the option {}", is_file ? "operator-key-file" : "key-command"));
  const std::string name = is_file ? "key file " + file : "key-command";
  const Result<std::string> text = is_file ? read_file(file) : unattended_output_of(command);
  if (!text) return fail(Errc::not_configured, fmt::format("{}: {}", name, text.error().text));
  std::vector<std::string> keys = key_readings(*text);
  if (keys.empty())
    return fail(
        Errc::not_configured,
        fmt::format(
            "{}: a key is a line of at least {} characters without spaces, as from `openssl rand -hex 32`",
            name, kOperatorKeyMin));
  return keys;
}

}  // namespace claudefs::app

#include "app/server/operator_key.h"

#include <sstream>

#include <fmt/format.h>

#include "app/process/process.h"

namespace claudefs::app {
namespace {

constexpr std::size_t kOperatorKeyMin = 32;

Result<std::string> run_key_command(const std::string& command) {
  std::string quoted;
  for (const char c : command) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  Result<std::string> output = output_of(fmt::format("timeout -s KILL 20 sh -c '{}' </dev/null", quoted));
  // The command may contain a token, so the error does not repeat it.
  if (!output)
    return fail(Errc::not_configured, "it failed or took more than 20 s; the server's log has its messages");
  return output;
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
  const Result<std::string> text = is_file ? read_file(file) : run_key_command(command);
  if (!text) return fail(Errc::not_configured, fmt::format("{}: {}", name, text.error().text));
  std::vector<std::string> keys;
  std::istringstream words(*text);
  for (std::string word; words >> word;) keys.push_back(word);
  if (keys.empty() || keys.front().size() < kOperatorKeyMin)
    return fail(
        Errc::not_configured,
        fmt::format(
            "{}: a key is a line of at least {} characters without spaces, as from `openssl rand -hex 32`",
            name, kOperatorKeyMin));
  return keys;
}

}  // namespace claudefs::app

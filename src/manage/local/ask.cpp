#include "manage/local/ask.h"

#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <optional>

#include <fmt/format.h>

#include "bootstrap/user_file.h"
#include "manage/local/process.h"

namespace claudefs::manage {
namespace {

constexpr std::size_t kPassphraseLeast = 12;

// While it lives, the terminal does not show what is typed.
class Unseen {
 public:
  Unseen() {
    is_terminal_ = ::tcgetattr(STDIN_FILENO, &before_) == 0;
    termios silent = before_;
    // Without signals: one would end the process and leave the terminal like this.
    silent.c_lflag &= ~static_cast<tcflag_t>(ECHO | ISIG);
    if (is_terminal_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent);
  }
  ~Unseen() {
    if (is_terminal_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &before_);
  }
  Unseen(const Unseen&) = delete;
  Unseen& operator=(const Unseen&) = delete;

 private:
  termios before_{};
  bool is_terminal_ = false;
};

std::string without_spaces_around(const std::string& line) {
  const std::size_t from = line.find_first_not_of(" \t\r");
  if (from == std::string::npos) return "";
  return line.substr(from, line.find_last_not_of(" \t\r") - from + 1);
}

struct GivenPassphrase {
  Result<std::string> text;
  std::string undecoded;  // as releases up to 0.4.0 read it
};

std::string first_line_of(const std::string& text) {
  return without_spaces_around(text.substr(0, text.find('\n')));
}

GivenPassphrase decode_passphrase(const std::string& bytes, std::string (*extract)(const std::string&)) {
  GivenPassphrase given{decode_user_text(bytes), extract(bytes)};
  if (given.text) given.text = extract(*given.text);
  return given;
}

// Nothing if it has to be asked for.
Result<std::optional<GivenPassphrase>> given_passphrase(const std::string& file) {
  if (!file.empty()) {
    TRY_ASSIGN(const std::string bytes, read_file(file));
    GivenPassphrase given = decode_passphrase(bytes, first_line_of);
    if (!given.text) given.text.error().text.insert(0, file + ": ");
    if (given.text && given.text->empty())
      return fail(Errc::invalid_argument, fmt::format("the first line of {} is empty", file));
    return given;
  }
  const char* const value = std::getenv("CLAUDEFS_PASSPHRASE");  // perhaps from $(cat FILE)
  if (value != nullptr && *value != '\0') return decode_passphrase(value, without_spaces_around);
  return std::nullopt;
}

}  // namespace

bool has_terminal() { return ::isatty(STDIN_FILENO) != 0 && ::isatty(STDERR_FILENO) != 0; }

std::string ask_line(const char* question) {
  fmt::print(stderr, "{}: ", question);
  std::string line;
  std::getline(std::cin, line);
  return without_spaces_around(line);
}

bool confirm_on_terminal(const std::string& consequence) {
  return !has_terminal() || ask_line((consequence + " Type yes to go on").c_str()) == "yes";
}

std::string ask_unseen(const char* question) {
  std::string line;
  {
    const Unseen unseen;
    line = ask_line(question);
  }
  fmt::print(stderr, "\n");
  return line.find('\x03') == std::string::npos ? line : "";
}

Result<std::vector<std::string>> find_passphrase(const std::string& file, const char* question) {
  TRY_ASSIGN(std::optional<GivenPassphrase> given, given_passphrase(file));
  if (!given) given = GivenPassphrase{has_terminal() ? ask_unseen(question) : std::string(), ""};
  std::vector<std::string> readings;
  if (given->text && !given->text->empty())
    readings = {*given->text, bootstrap::kUtf8ByteOrderMark + *given->text};
  if (!given->undecoded.empty() && std::ranges::count(readings, given->undecoded) == 0)
    readings.push_back(given->undecoded);
  return readings;
}

Result<void> check_new_passphrase(const std::string& passphrase) {
  if (!passphrase.empty() && passphrase.size() < kPassphraseLeast)
    return fail(
        Errc::invalid_argument,
        fmt::format("the passphrase needs {} characters or more: who can read the store can try short "
                    "ones",
                    kPassphraseLeast));
  return {};
}

Result<std::string> find_new_passphrase(const std::string& file, const char* question) {
  TRY_ASSIGN(const std::optional<GivenPassphrase> given, given_passphrase(file));
  std::string found;
  if (given) {
    TRY_ASSIGN(found, Result<std::string>(given->text));
  } else {
    found = has_terminal() ? ask_unseen(question) : "";
    if (!found.empty() && ask_unseen("Once more") != found)
      return fail(Errc::invalid_argument, "the two passphrases differ");
  }
  TRY(check_new_passphrase(found));
  return found;
}

}  // namespace claudefs::manage

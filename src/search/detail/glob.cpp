#include "search/detail/glob.h"

#include <map>

#include <fmt/format.h>

namespace claudefs::search {
namespace {

// Consumes one byte, which a backslash may quote. Bytes of multibyte characters pass unchanged.
std::string take_literal(std::string_view& glob) {
  if (glob.size() > 1 && glob[0] == '\\') glob.remove_prefix(1);
  const char c = glob[0];
  glob.remove_prefix(1);
  return static_cast<u8>(c) < 0x80 ? fmt::format("\\x{:02x}", static_cast<u8>(c)) : std::string(1, c);
}

Result<std::string_view> class_members(std::string_view name) {
  static const std::map<std::string_view, std::string_view> classes = {
      {"alnum", "\\pL0-9"},   {"alpha", "\\pL"},    {"blank", " \\t"},
      {"cntrl", "\\p{Cc}"},   {"digit", "0-9"},     {"graph", "\\pL\\pM\\pN\\pP\\pS"},
      {"lower", "\\p{Ll}"},   {"print", "\\P{Cc}"}, {"punct", "\\pP\\pS"},
      {"space", "[:space:]"}, {"upper", "\\p{Lu}"}, {"xdigit", "0-9a-fA-F"}};
  if (const auto found = classes.find(name); found != classes.end()) return found->second;
  return fail(Errc::invalid_argument,
              fmt::format("[:{}:] is not a character class, such as [:digit:] or [:alpha:]", name));
}

// Consumes a bracket expression. A bracket that is never closed stands for itself.
Result<std::string> take_bracket(std::string_view& glob) {
  std::string_view rest = glob.substr(1);
  const bool negated = rest.starts_with('!') || rest.starts_with('^');
  if (negated) rest.remove_prefix(1);
  std::string members;
  while (!rest.empty() && (rest[0] != ']' || members.empty())) {
    if (const std::size_t end = rest.starts_with("[:") ? rest.find(":]", 2) : rest.npos; end != rest.npos) {
      TRY_ASSIGN(const std::string_view named, class_members(rest.substr(2, end - 2)));
      members += named;
      rest.remove_prefix(end + 2);
    } else if (rest[0] == '-') {  // ranges are the same in RE2
      members += '-';
      rest.remove_prefix(1);
    } else {
      members += take_literal(rest);
    }
  }
  if (rest.empty()) return take_literal(glob);
  glob = rest.substr(1);
  return fmt::format("[{}{}]", negated ? "^" : "", members);
}

// The index spells a byte that is not UTF-8 as \xNN. The regex must match that backslash.
std::string quote_invalid_utf8(std::string_view regex) {
  const std::string text = escape_invalid_utf8(regex);
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text.compare(i, 2, "\\x") == 0 && text[i + 2] >= '8') out += '\\';  // take_literal stays below 0x80
    out += text[i];
  }
  return out;
}

}  // namespace

Result<std::string> glob_to_regex(std::string_view glob) {
  if (glob.size() > 1024) return fail(Errc::invalid_argument, "a pattern has at most 1,024 bytes");
  std::string regex = "(?s)";  // names may contain newlines
  while (!glob.empty()) {
    if (glob[0] == '*' || glob[0] == '?') {
      regex += glob[0] == '*' ? ".*" : ".";
      glob.remove_prefix(1);
    } else if (glob[0] == '[') {
      TRY_ASSIGN(const std::string bracket, take_bracket(glob));
      regex += bracket;
    } else {
      regex += take_literal(glob);
    }
  }
  return quote_invalid_utf8(regex);
}

}  // namespace claudefs::search

#include "migrate/filter.h"

#include <fnmatch.h>

#include <algorithm>
#include <string>

#include <fmt/format.h>

#include "base/user_text.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kPatternMax = 4095;

// The length of the bracket expression at the start of `text`; 0 if it is not closed.
std::size_t class_length(std::string_view text) {
  std::size_t at = text.starts_with("[!") || text.starts_with("[^") ? 2 : 1;
  for (const std::size_t first = at; at < text.size(); ++at) {
    if (text[at] == ']' && at != first) return at + 1;
    if (text[at] == '\\')
      ++at;
    else if (const std::size_t end = text.find(":]", at + 2);
             text.substr(at).starts_with("[:") && end != text.npos)
      at = end + 1;
  }
  return 0;
}

std::bitset<256> bytes_of_class(const std::string& expression) {
  std::bitset<256> bytes;
  for (std::size_t byte = 1; byte < bytes.size(); ++byte) {
    const char text[] = {static_cast<char>(byte), '\0'};
    bytes[byte] = ::fnmatch(expression.c_str(), text, FNM_PATHNAME) == 0;
  }
  return bytes;
}

}  // namespace

Result<void> Filter::exclude(std::string_view text) {
  const auto refuse = [whole = text](std::string_view why) {
    return fail(Errc::invalid_argument, fmt::format("exclude pattern '{:.80}': {}", whole, why));
  };
  if (text.size() > kPatternMax) return refuse("it is longer than a path");
  if (text.starts_with("+ ")) return refuse("include rules are not supported");
  if (text.starts_with("- ")) text.remove_prefix(2);
  Pattern pattern;
  if ((pattern.only_directories = text.ends_with('/'))) text.remove_suffix(1);
  if ((pattern.anchored = text.starts_with('/'))) text.remove_prefix(1);
  pattern.slash_before = !pattern.anchored && text.starts_with("**");
  pattern.slash_after = text.ends_with("***");
  if (text.empty()) return refuse("it is empty");
  pattern.only_name = !pattern.anchored && !text.contains('/') && !text.contains("**");
  const bool has_wildcards = text.find_first_of("*?[") != text.npos;
  for (std::size_t length = 1; !text.empty(); text.remove_prefix(length)) {
    Token& token = pattern.tokens.emplace_back();
    length = 1;
    if (text[0] == '*' || text[0] == '?') {
      if ((token.repeats = text[0] == '*')) length = std::min(text.find_first_not_of('*'), text.size());
      token.bytes.set().set('/', length > 1);
    } else if (text[0] == '[') {
      if ((length = class_length(text)) == 0)
        return refuse("a '[' is not closed; write \\[ for the character");
      token.bytes = bytes_of_class(std::string(text.substr(0, length)));
    } else {
      if (has_wildcards && text[0] == '\\' && text.size() > 1) length = 2;
      token.bytes.set(static_cast<unsigned char>(text[length - 1]));
    }
  }
  patterns_.push_back(std::move(pattern));
  return {};
}

Result<void> Filter::exclude_lines(std::string_view file) {
  TRY_ASSIGN(const std::string text, decode_user_text(file));
  // As in UTF-16 without a mark, or the output of `find -print0`. Such patterns would protect nothing.
  if (text.contains('\0'))
    return fail(Errc::invalid_argument, "it has NUL bytes; save it as UTF-8, with one pattern a line");
  for (std::string_view lines = text; !lines.empty();) {
    if (lines.starts_with("\xef\xbb\xbf")) lines.remove_prefix(3);  // files that were concatenated
    const std::string_view line = lines.substr(0, lines.find_first_of("\r\n"));
    if (!line.empty() && line[0] != '#' && line[0] != ';') TRY(exclude(line));
    lines.remove_prefix(std::min(line.size() + 1, lines.size()));
  }
  return {};
}

// Follows all ways through the pattern at once. reached[i]: the tokens before i match what was read.
bool Filter::matches(const Pattern& pattern, std::string_view path) {
  const std::vector<Token>& tokens = pattern.tokens;
  std::vector<char> reached(tokens.size() + 1);
  reached[0] = true;
  for (std::size_t at = 0;; ++at) {
    for (std::size_t i = 0; i < tokens.size(); ++i)
      if (reached[i] && tokens[i].repeats) reached[i + 1] = true;
    if (at == path.size()) return reached.back();
    const auto byte = static_cast<unsigned char>(path[at]);
    reached.back() = false;
    for (std::size_t i = tokens.size(); i-- > 0;) {
      const bool advances = reached[i] && tokens[i].bytes[byte];
      reached[i] = advances && tokens[i].repeats;
      if (advances) reached[i + 1] = true;
    }
    if (byte == '/' && !pattern.anchored) reached[0] = true;
  }
}

bool Filter::excludes(std::string_view path, bool is_directory) const {
  const std::string_view name = path.substr(path.rfind('/') + 1);
  return std::ranges::any_of(patterns_, [&](const Pattern& pattern) {
    if (pattern.only_directories && !is_directory) return false;
    const bool slash_after = pattern.slash_after && is_directory;
    if (!pattern.slash_before && !slash_after) return matches(pattern, pattern.only_name ? name : path);
    return matches(pattern,
                   fmt::format("{}{}{}", pattern.slash_before ? "/" : "", path, slash_after ? "/" : ""));
  });
}

}  // namespace claudefs::migrate

#include "app/gateways/smb_config.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include <fmt/format.h>

namespace claudefs::app {
namespace {

constexpr std::string_view kSmbBegin = "# Start of `claudefs smb share`, which overwrites changes.";
constexpr std::string_view kSmbEnd = "# End of `claudefs smb share`.";

struct SmbSection {
  SmbShare share;
  std::size_t begin = 0, end = 0;  // with its comments; both 0 if it is not ours
  bool has_additions = false;      // settings follow the closing comment
};

bool is_same_smb_name(std::string_view a, std::string_view b) {
  return std::ranges::equal(
      a, b, [](unsigned char x, unsigned char y) { return std::tolower(x) == std::tolower(y); });
}

// smb.conf has no escapes. It expands % and squeezes white space.
Result<void> check_smb_text(std::string_view text, std::string_view forbidden) {
  const auto is_special = [&](char c) {
    return std::iscntrl(static_cast<unsigned char>(c)) || forbidden.contains(c);
  };
  if (!text.empty() && std::ranges::none_of(text, is_special) && !text.contains("  ") &&
      text.front() != ' ' && text.back() != ' ')
    return {};
  return fail(Errc::invalid_argument, fmt::format("Samba would misread {:?}: it must not be empty, or have "
                                                  "control characters, outer or double spaces, or any of {}",
                                                  text, forbidden));
}

void read_smb_setting(std::string_view line, SmbShare& share) {
  if (line.starts_with("path = ")) share.path = line.substr(line.find('=') + 2);
  if (line.starts_with("valid users = ")) share.users = line.substr(line.find('=') + 2);
  if (line == "read only = yes") share.read_only = true;
  if (line == "kernel share modes = no") share.share_modes = false;
}

Result<std::vector<SmbSection>> parse_smb_sections(std::string_view config) {
  const auto damaged = fail(
      Errc::invalid_argument,
      fmt::format("in smb.conf, exactly one section must lie between '{}' and '{}'", kSmbBegin, kSmbEnd));
  std::vector<SmbSection> sections;
  bool is_ours = false;
  for (std::size_t at = 0, next = 0; at < config.size(); at = next) {
    next = std::min(config.find('\n', at), config.size() - 1) + 1;
    std::string_view line = config.substr(at, next - at);
    line = line.substr(0, line.find_last_not_of(" \t\r\n") + 1);
    line.remove_prefix(std::min(line.size(), line.find_first_not_of(" \t")));
    if (line == kSmbBegin) {
      if (std::exchange(is_ours, true)) return damaged;
      sections.emplace_back().begin = at;
    } else if (line == kSmbEnd) {
      if (!std::exchange(is_ours, false)) return damaged;
      sections.back().end = next;
    } else if (line.starts_with('[')) {
      if (!is_ours) sections.emplace_back();
      if (!sections.back().share.name.empty()) return damaged;
      sections.back().share.name = line.substr(1, line.find(']') - 1);
    } else if (is_ours) {
      read_smb_setting(line, sections.back().share);
    } else if (!sections.empty() && sections.back().end != 0 && !line.empty() && line[0] != '#' &&
               line[0] != ';') {
      sections.back().has_additions = true;
    }
  }
  if (is_ours) return damaged;
  return sections;
}

// docs/architecture/smb.md has the reason for each setting.
std::string format_smb_section(const SmbShare& share) {
  return fmt::format(
      R"({}
[{}]
  path = {}
{}  read only = {}
  vfs objects = streams_xattr claudefs
  claudefs:volume id = {}
  kernel share modes = {}
  posix locking = yes
  oplocks = yes
  level2 oplocks = yes
  kernel oplocks = no
  durable handles = no
  strict sync = yes
  map archive = no
  map acl inherit = yes
  hide files = /.claudefs-*/
{}
)",
      kSmbBegin, share.name, share.path, share.users.empty() ? "" : "  valid users = " + share.users + "\n",
      share.read_only ? "yes" : "no", share.volume_id, share.share_modes ? "yes" : "no", kSmbEnd);
}

}  // namespace

Result<std::string> smb_user_list(const std::vector<std::string>& users) {
  std::string list;
  for (const std::string& user : users) {
    TRY(check_smb_text(user, "%\",;"));
    list += fmt::format("{}\"{}\"", list.empty() ? "" : " ", user);
  }
  return list;
}

Result<std::vector<SmbShare>> list_smb_shares(std::string_view config) {
  TRY_ASSIGN(const auto sections, parse_smb_sections(config));
  std::vector<SmbShare> shares;
  for (const SmbSection& section : sections)
    if (section.end != 0) shares.push_back(section.share);
  return shares;
}

Result<std::string> with_smb_share(std::string config, const SmbShare& share) {
  TRY(check_smb_text(share.name, "%\"\\/[]<>*?|+=;:,"));
  TRY(check_smb_text(share.path, "%\"\\"));
  if (share.name.size() > 80) return fail(Errc::invalid_argument, "a share's name has at most 80 bytes");
  std::string unspaced = share.name;  // Samba compares these names without spaces
  std::erase(unspaced, ' ');
  for (const char* reserved : {"global", "globals", "homes", "printers", "ipc$"})
    if (is_same_smb_name(unspaced, reserved))
      return fail(Errc::invalid_argument,
                  fmt::format("Samba reserves the name {}: choose another", share.name));
  TRY_ASSIGN(const auto sections, parse_smb_sections(config));
  for (const SmbSection& section : sections) {
    if (!is_same_smb_name(section.share.name, share.name)) continue;
    if (section.end == 0)
      return fail(
          Errc::exists,
          fmt::format("smb.conf has another section [{}]: remove it, or choose another name", share.name));
    return config.replace(section.begin, section.end - section.begin, format_smb_section(share));
  }
  if (!config.empty() && !config.ends_with('\n')) config += '\n';
  return config + format_smb_section(share);
}

Result<std::string> without_smb_share(std::string config, std::string_view name) {
  TRY_ASSIGN(const auto sections, parse_smb_sections(config));
  for (const SmbSection& section : sections) {
    if (section.end == 0 || !is_same_smb_name(section.share.name, name)) continue;
    if (section.has_additions)
      return fail(
          Errc::not_empty,
          fmt::format(
              "remove the settings below [{}] in smb.conf first: they would apply to the previous section",
              name));
    return config.erase(section.begin, section.end - section.begin);
  }
  return fail(Errc::not_found, fmt::format("there is no share {}: see `claudefs smb list`", name));
}

}  // namespace claudefs::app

#include "access/s3/detail/text.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>

#include "base/hex.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::array<std::string_view, 12> kMonths = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                                      "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
constexpr std::array<std::string_view, 7> kWeekdays = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
constexpr i64 kSecondsPerDay = 86'400;
constexpr i64 kLastSecond = 253'402'300'799;  // of the year 9999

struct CivilTime {
  int year;
  unsigned month, day, weekday;
  i64 hour, minute, second;
};

// A file may have any mtime, and clients fail on a date that they cannot represent.
CivilTime civil_time(i64 seconds) {
  seconds = std::clamp<i64>(seconds, 0, kLastSecond);
  const std::chrono::sys_days days{std::chrono::days(seconds / kSecondsPerDay)};
  const std::chrono::year_month_day date(days);
  return {static_cast<int>(date.year()),
          static_cast<unsigned>(date.month()),
          static_cast<unsigned>(date.day()),
          std::chrono::weekday(days).c_encoding(),
          seconds / 3600 % 24,
          seconds / 60 % 60,
          seconds % 60};
}

}  // namespace

std::optional<u64> parse_number(std::string_view text, int base) {
  u64 value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> out;
  for (std::size_t from = 0; from <= text.size(); from += out.back().size() + 1)
    out.push_back(text.substr(from, text.find(separator, from) - from));
  return out;
}

std::string_view trim(std::string_view text, std::string_view characters) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(characters)));
  return text.substr(0, text.find_last_not_of(characters) + 1);
}

std::string lower_case(std::string_view text) {
  std::string out(text);
  for (char& c : out) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return out;
}

std::size_t utf8_length(std::string_view text) {
  const auto first = static_cast<u8>(text.front());
  if (first < 0x80) return 1;
  const auto length = static_cast<std::size_t>(std::countl_one(first));
  if (length < 2 || length > 4 || text.size() < length) return 0;
  u32 point = first & (0x7fu >> length);
  for (const char c : text.substr(1, length - 1)) {
    if ((c & 0xc0) != 0x80) return 0;
    point = point << 6 | (c & 0x3f);
  }
  const u32 least = length == 2 ? 0x80 : length == 3 ? 0x800 : 0x10000;
  return point < least || point > 0x10ffff || (point >= 0xd800 && point < 0xe000) ? 0 : length;
}

bool is_utf8(std::string_view text) {
  for (std::size_t length = 0; !text.empty(); text.remove_prefix(length))
    if (length = utf8_length(text); length == 0) return false;
  return true;
}

std::string to_hex(std::string_view bytes) { return hex_text(as_bytes(bytes)); }

std::optional<std::string> from_hex(std::string_view text) {
  if (text.size() % 2 != 0) return std::nullopt;
  std::string out;
  for (; !text.empty(); text.remove_prefix(2)) {
    const std::optional<u64> value = parse_number(text.substr(0, 2), 16);
    if (!value) return std::nullopt;
    out += static_cast<char>(*value);
  }
  return out;
}

std::string random_hex(runtime::Env& env, std::size_t bytes) {
  std::vector<std::byte> value(bytes);
  env.random().fill_secret(value);
  return hex_text(value);
}

std::string http_date(i64 seconds) {
  const CivilTime t = civil_time(seconds);
  return fmt::format("{}, {:02} {} {:04} {:02}:{:02}:{:02} GMT", kWeekdays[t.weekday], t.day,
                     kMonths[t.month - 1], t.year, t.hour, t.minute, t.second);
}

std::string iso_date(i64 seconds) {
  const CivilTime t = civil_time(seconds);
  return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.000Z", t.year, t.month, t.day, t.hour, t.minute,
                     t.second);
}

std::string amz_date(i64 seconds) {
  const CivilTime t = civil_time(seconds);
  return fmt::format("{:04}{:02}{:02}T{:02}{:02}{:02}Z", t.year, t.month, t.day, t.hour, t.minute, t.second);
}

std::optional<i64> parse_http_date(std::string_view text) {
  const std::vector<std::string_view> words = split(text, ' ');
  if (words.size() != 6 || words[4].size() != 8) return std::nullopt;
  const auto month = std::ranges::find(kMonths, words[2]) - kMonths.begin() + 1;
  return parse_amz_date(fmt::format("{}{:02}{:0>2}T{}{}{}Z", words[3], month, words[1], words[4].substr(0, 2),
                                    words[4].substr(3, 2), words[4].substr(6)));
}

std::optional<i64> parse_iso_date(std::string_view text) {
  constexpr std::string_view kForm = "0000-00-00T00:00:00", kDigits = "0123456789";
  const auto has_form = [&](std::string_view given, std::string_view form) {
    return std::ranges::equal(given, form,
                              [&](char c, char f) { return f == '0' ? kDigits.contains(c) : c == f; });
  };
  if (!has_form(text.substr(0, kForm.size()), kForm) || text.substr(11, 2) > "23" || text[14] > '5' ||
      text[17] > '5')
    return std::nullopt;
  std::string compact(text.substr(0, kForm.size()));
  std::erase_if(compact, [](char c) { return c == '-' || c == ':'; });
  std::optional<i64> seconds = parse_amz_date(compact + "Z");
  if (!seconds) return std::nullopt;
  text.remove_prefix(kForm.size());
  if (text.starts_with('.')) {
    const std::string_view fraction = text.substr(0, text.find_first_not_of(kDigits, 1));
    if (fraction.find_first_not_of(".0") != fraction.npos) ++*seconds;
    text.remove_prefix(fraction.size());
  }
  if (text == "Z") return seconds;
  if (!has_form(text, "+00:00") && !has_form(text, "-00:00")) return std::nullopt;
  const i64 offset =
      static_cast<i64>(*parse_number(text.substr(1, 2)) * 3600 + *parse_number(text.substr(4)) * 60);
  return *seconds + (text.front() == '+' ? -offset : offset);
}

std::optional<i64> parse_amz_date(std::string_view text) {
  if (text.size() != 16 || text[8] != 'T' || text[15] != 'Z') return std::nullopt;
  const std::optional<u64> day = parse_number(text.substr(0, 8)), clock = parse_number(text.substr(9, 6));
  if (!day || !clock) return std::nullopt;
  const std::chrono::year_month_day date{std::chrono::year(static_cast<int>(*day / 10000)),
                                         std::chrono::month(static_cast<unsigned>(*day / 100 % 100)),
                                         std::chrono::day(static_cast<unsigned>(*day % 100))};
  if (!date.ok()) return std::nullopt;
  return std::chrono::sys_days(date).time_since_epoch().count() * kSecondsPerDay +
         static_cast<i64>(*clock / 10000 * 3600 + *clock / 100 % 100 * 60 + *clock % 100);
}

}  // namespace claudefs::access::s3

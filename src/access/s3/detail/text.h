// The text forms of the protocol: numbers, lists, hexadecimal digits, dates.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "access/s3/dates.h"
#include "runtime/env.h"

namespace claudefs::access::s3 {

std::optional<u64> parse_number(std::string_view text, int base = 10);
std::vector<std::string_view> split(std::string_view text, char separator);  // keeps empty parts
std::string_view trim(std::string_view text, std::string_view characters = " \t");
std::string lower_case(std::string_view text);
// Length of the UTF-8 character that `text` begins with; 0 if it is invalid.
std::size_t utf8_length(std::string_view text);
bool is_utf8(std::string_view text);

std::string to_hex(std::string_view bytes);
std::optional<std::string> from_hex(std::string_view text);
std::string random_hex(runtime::Env& env, std::size_t bytes);

// Times are seconds since 1970.
inline i64 seconds_of(runtime::WallTime at) { return at.ns / 1'000'000'000; }
std::string http_date(i64 seconds);  // Sun, 06 Nov 1994 08:49:37 GMT
std::string iso_date(i64 seconds);   // 1994-11-06T08:49:37.000Z
std::string amz_date(i64 seconds);   // 19941106T084937Z
std::optional<i64> parse_http_date(std::string_view text);
std::optional<i64> parse_amz_date(std::string_view text);

}  // namespace claudefs::access::s3

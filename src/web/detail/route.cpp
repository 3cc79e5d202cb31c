#include "web/route.h"

#include <algorithm>
#include <cctype>
#include <charconv>

#include <fmt/format.h>

namespace claudefs::web {
namespace {

constexpr u64 kMaxPageSize = 1000;
constexpr int kMaxJsonDepth = 32;

bool has_text(const Json& item, const std::string& wanted) {
  if (item.is_structured())
    return std::any_of(item.begin(), item.end(), [&](const Json& value) { return has_text(value, wanted); });
  const auto lower = [](unsigned char c) { return std::tolower(c); };
  return item.is_string() &&
         !std::ranges::search(item.get_ref<const std::string&>(), wanted, {}, lower, lower).empty();
}

// Returns what the value must be, or nullptr if it is.
const char* type_error(const Json& value, Field::Type type) {
  switch (type) {
    case Field::text:
    case Field::secret:
      return value.is_string() ? nullptr : "a string";
    case Field::texts:
      return value.is_array() && std::all_of(value.begin(), value.end(), std::mem_fn(&Json::is_string))
                 ? nullptr
                 : "a list of strings";
    case Field::number:
      return value.is_number_unsigned() && value.get<u64>() <= INT64_MAX ? nullptr
                                                                         : "an integer from 0 to 2^63 - 1";
    case Field::decimal:
      return value.is_number() ? nullptr : "a number";
    case Field::flag:
      return value.is_boolean() ? nullptr : "true or false";
  }
  std::unreachable();
}

}  // namespace

std::optional<std::string> Call::text(const char* field) const {
  return body.contains(field) ? std::optional(body[field].get<std::string>()) : std::nullopt;
}

std::optional<i64> Call::number(const char* field) const {
  return body.contains(field) ? std::optional(body[field].get<i64>()) : std::nullopt;
}

std::vector<std::string> Call::texts(const char* field) const {
  return body.value(field, std::vector<std::string>());
}

double Call::decimal(const char* field) const { return body.value(field, 0.0); }
bool Call::flag(const char* field) const { return body.value(field, false); }

Result<u64> Call::number_in(const char* field, u64 min, u64 max, u64 absent) const {
  const u64 value = body.value(field, absent);
  if (value >= min && value <= max) return value;
  return fail(Errc::invalid_argument, fmt::format("'{}' must be from {} to {}", field, min, max));
}

Json parse_shallow(std::string_view text) {
  bool is_deep = false;
  const auto limit_depth = [&is_deep](int depth, Json::parse_event_t, Json&) {
    is_deep = is_deep || depth > kMaxJsonDepth;
    return true;
  };
  Json value = Json::parse(text, limit_depth, false);
  if (is_deep || value.is_discarded()) return nullptr;
  return value;
}

std::optional<std::string> match_path(std::string_view pattern, std::string_view path) {
  const std::size_t at = pattern.find("{}");
  if (at == std::string_view::npos) return pattern == path ? std::optional(std::string()) : std::nullopt;
  if (!path.starts_with(pattern.substr(0, at))) return std::nullopt;
  path.remove_prefix(at);
  const std::string_view id = path.substr(0, path.find('/'));
  if (id.empty() || path.substr(id.size()) != pattern.substr(at + 2)) return std::nullopt;
  return std::string(id);
}

Result<Json> parse_body(std::string_view text, const std::vector<Field>& fields) {
  Json body = text.empty() ? Json::object() : Json::parse(text, nullptr, false);
  if (!body.is_object()) return fail(Errc::invalid_argument, "the body must be a JSON object");
  for (const auto& [name, value] : body.get_ref<const Json::object_t&>()) {
    const auto field = std::ranges::find(fields, name, &Field::name);
    if (field == fields.end())
      return fail(Errc::invalid_argument, fmt::format("unknown field '{}': see /api/v1/openapi.json", name));
    if (const char* wanted = type_error(value, field->type))
      return fail(Errc::invalid_argument, fmt::format("'{}' must be {}", name, wanted));
  }
  for (const Field& field : fields)
    if (field.required && !body.contains(field.name))
      return fail(Errc::invalid_argument, fmt::format("the field '{}' is missing", field.name));
  return body;
}

Result<u64> parse_number(std::string_view what, std::string_view text, u64 max, int base) {
  u64 value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  if (error == std::errc() && end == text.data() + text.size() && value <= max) return value;
  return fail(Errc::invalid_argument, fmt::format("{} must be a number up to {}, not '{}'", what, max, text));
}

Result<Json> page_of(const Call& call, Json items) {
  http::Fields query = call.query;
  query.insert({{"offset", "0"}, {"limit", "100"}});
  TRY_ASSIGN(const u64 offset, parse_number("offset", query["offset"], UINT32_MAX));
  TRY_ASSIGN(const u64 limit, parse_number("limit", query["limit"], kMaxPageSize));
  const std::string& filter = query["q"];
  Json page = Json::array();
  u64 total = 0;
  for (Json& item : items) {
    if (!filter.empty() && !has_text(item, filter)) continue;
    if (total++ >= offset && page.size() < limit) page.push_back(std::move(item));
  }
  return Json{{"items", std::move(page)}, {"total", total}};
}

std::string to_text(const Json& value) { return value.dump(-1, ' ', false, Json::error_handler_t::replace); }

}  // namespace claudefs::web

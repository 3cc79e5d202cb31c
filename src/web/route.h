// One operation of the REST API.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "http/message.h"
#include "web/users.h"

namespace claudefs::web {

using Json = nlohmann::json;
using Reply = runtime::Task<Result<Json>>;

struct Field {  // of a request's body
  // A secret is text that the audit log hides. A number is an integer from 0 to 2^63 - 1.
  enum Type : u8 { text, secret, texts, number, decimal, flag };
  std::string name;
  Type type = text;
  bool required = false;
};

// A request that is authorized, and whose body has only the route's fields, with their types.
struct Call {
  User user;
  std::string id;  // the path segment that stands for {}
  http::Fields query;
  Json body;

  std::optional<std::string> text(const char* field) const;
  std::optional<i64> number(const char* field) const;
  // These return an empty list, 0 and false for a missing field.
  std::vector<std::string> texts(const char* field) const;
  double decimal(const char* field) const;
  bool flag(const char* field) const;
  // Returns `absent` for a missing field. Errors: invalid_argument.
  Result<u64> number_in(const char* field, u64 min, u64 max, u64 absent) const;
};

struct Route {
  std::string method;
  std::string path;  // below /api/v1; may have one segment {}
  Role role;
  std::function<Reply(Call)> handler;
  std::vector<Field> fields;
  bool for_tenants = false;  // the handler confines a user who belongs to a tenant
  Json openapi{};            // its part of the description's `paths`, unless web/openapi.yaml has that
  std::vector<std::string> parameters{};  // of its query. Others are ignored, with a warning
  // Except these, in any spelling: ignoring one would widen an act that cannot be undone.
  std::vector<std::string> restrictions{};
  // About values that are accepted, but may be meant otherwise. It gets the query and the body as one object.
  std::function<std::vector<std::string>(const Json& given)> warnings{};
};

// Returns the segment that stands for {}, or an empty string, if the path is the route's.
std::optional<std::string> match_path(std::string_view pattern, std::string_view path);
// Returns null for invalid JSON, and for nesting so deep that copying the value could overflow the stack.
Json parse_shallow(std::string_view text);
// Errors of these: invalid_argument.
Result<Json> parse_body(std::string_view text, const std::vector<Field>& fields);
Result<u64> parse_number(std::string_view what, std::string_view text, u64 max, int base = 10);
// Applies the query parameters q, offset and limit to an array of objects. Returns {items, total}.
Result<Json> page_of(const Call& call, Json items);
// Replaces invalid UTF-8, which file names may have.
std::string to_text(const Json& value);

}  // namespace claudefs::web

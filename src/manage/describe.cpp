#include "manage/describe.h"

#include <algorithm>

#include "manage/volume_policy.h"

namespace claudefs::manage {
namespace {

std::string capitalized(std::string_view text) {
  std::string out(text);
  if (!out.empty()) out[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(out[0])));
  return out;
}

std::string route_summary(const Operation& operation) {
  return capitalized(operation.route.summary.empty() ? operation.summary : operation.route.summary);
}

bool is_request_field(const Argument& argument) { return argument.in_request && !argument.is_subject; }

const char* form_type(const Argument& argument) {
  constexpr const char* kNames[] = {"text",    "secret",  "texts",   "flag",
                                    "integer", "integer", "integer", "decimal"};
  return kNames[std::to_underlying(argument.type)];
}

Json describe_argument(const Argument& argument) {
  Json out = {{"name", argument.field()},
              {"type", form_type(argument)},
              {"help", argument.help},
              {"required", argument.is_required},
              {"tenants", argument.for_tenants}};
  if (!argument.choices.empty()) out["choices"] = split_words(argument.choices);
  if (!argument.fallback.empty()) out["default"] = parse_argument(argument, argument.fallback).value();
  if (!argument.unit.empty()) out["unit"] = argument.unit;
  if (argument.is_policy) out["policy"] = true;
  if (argument.is_integer() || argument.type == Argument::Type::decimal) {
    out["min"] = argument.min;
    out["max"] = argument.max;
  }
  return out;
}

Json describe_options(const Operation& operation) {
  Json options = Json::array();
  for (const Argument& argument : operation.arguments) {
    if (!argument.in_command) continue;
    Json& option = options.emplace_back(describe_argument(argument));
    option["name"] = argument.spelling;
    option["may_be_empty"] = argument.allows_empty;
  }
  return options;
}

Json describe_operation(const Operation& operation) {
  const Endpoint& route = operation.route;
  Json out = {{"id", route.id},
              {"command", operation.command},
              {"method", route.method()},
              {"path", route.path()},
              {"summary", route_summary(operation)},
              {"role", name_of(operation.access.role)},
              {"tenants", operation.access.tenants != Tenants::refused},
              {"audited", route.line.empty() ? operation.access.audit.is_recorded : route.method() != "GET"},
              {"warning", operation.warning},
              {"arguments", Json::array()}};
  for (const Argument& argument : operation.arguments)
    if (is_request_field(argument))
      out["arguments"].emplace_back(describe_argument(argument))["in"] = route.has_body() ? "body" : "query";
  return out;
}

// In the syntax, capitals stand for what the user fills in, and brackets for what may be left out.
Json describe_policy(const PolicyKey& row) {
  std::vector<std::string> choices, patterns;
  for (std::string word : split_words(row.syntax)) {
    if (word.contains('[')) choices.push_back(word.substr(0, word.find('[')));
    std::erase_if(word, [](char c) { return c == '[' || c == ']'; });
    const bool is_pattern = std::ranges::any_of(word, [](char c) { return c >= 'A' && c <= 'Z'; });
    (is_pattern ? patterns : choices).push_back(word);
  }
  return {{"key", row.key},
          {"help", row.help},
          {"syntax", row.syntax},
          {"choices", choices},
          {"patterns", patterns},
          {"fixed", row.fixed_at_creation},
          {"tenants", row.who == PolicyKey::tenants_too},
          {"inherited", row.clones == PolicyKey::inherited}};
}

Json schema_of(const Argument& argument) {
  Json out = {{"type", "string"}};
  const std::string_view choices = argument.choices.empty() ? argument.described_choices : argument.choices;
  if (!choices.empty()) out["enum"] = split_words(choices);
  if (argument.type == Argument::Type::texts) out = {{"type", "array"}, {"items", out}};
  if (argument.type == Argument::Type::flag) out["type"] = "boolean";
  if (argument.type == Argument::Type::decimal) out["type"] = "number";
  if (argument.is_integer()) out.update({{"type", "integer"}, {"minimum", argument.min}});
  if (argument.max != INT64_MAX) out["maximum"] = argument.max;
  if (!argument.fallback.empty()) out["default"] = parse_argument(argument, argument.fallback).value();
  if (!argument.unit.empty()) out["x-unit"] = argument.unit;
  out["description"] = capitalized(argument.help);
  return out;
}

Json reference_to(std::string_view kind, std::string_view name) {
  return {{"$ref", "#/components/" + std::string(kind) + "/" + std::string(name)}};
}

Json json_content(Json schema) {
  Json out;
  out["content"]["application/json"]["schema"] = std::move(schema);
  return out;
}

void describe_request(const Operation& operation, Json& out) {
  Json body = {{"type", "object"}};
  for (const Argument& argument : operation.arguments) {
    if (!is_request_field(argument)) continue;
    if (!operation.route.has_body()) {
      out["parameters"].push_back({{"name", argument.field()},
                                   {"in", "query"},
                                   {"required", argument.is_required},
                                   {"schema", schema_of(argument)}});
      continue;
    }
    body["properties"][argument.field()] = schema_of(argument);
    if (argument.is_required) body["required"].push_back(argument.field());
  }
  if (body.contains("properties")) out["requestBody"] = json_content(std::move(body));
  if (operation.route.is_paged() && (!operation.route.has_body() || operation.route.result == "ChangePage"))
    for (const char* name : {"q", "offset", "limit"})
      out["parameters"].push_back(reference_to("parameters", name));
}

}  // namespace

Json describe_operations(const web::User* user) {
  Json out;
  for (const Operation& operation : operation_table().operations) {
    if (user != nullptr && operation.route.line.empty()) continue;
    Json& item = out["operations"].emplace_back(describe_operation(operation));
    if (user == nullptr)
      item["options"] = describe_options(operation);
    else
      item["allowed"] = user->role >= operation.access.role && (user->tenant.empty() || item["tenants"]);
  }
  for (const PolicyKey& row : policy_keys()) out["policies"].push_back(describe_policy(row));
  return out;
}

Json describe_route(const Operation& operation) {
  const Endpoint& route = operation.route;
  std::string method(route.method());
  for (char& c : method) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  const std::string path(route.path());
  Json paths;
  if (const std::size_t open = path.find('{'); open != path.npos) {
    const std::string name = path.substr(open + 1, path.find('}') - open - 1);
    const Json schema = {{"type", name == "node" ? "integer" : "string"}};
    paths[path]["parameters"].push_back(
        {{"name", name}, {"in", "path"}, {"required", true}, {"schema", schema}});
  }
  Json& out = paths[path][method] = {{"operationId", route.id},
                                     {"summary", route_summary(operation)},
                                     {"x-role", name_of(operation.access.role)},
                                     {"x-tenants", operation.access.tenants != Tenants::refused}};
  describe_request(operation, out);
  out["responses"]["200"] =
      json_content(route.result.empty() ? Json{{"type", "object"}} : reference_to("schemas", route.result));
  out["responses"]["200"]["description"] = "OK";
  out["responses"]["default"] = reference_to("responses", "Error");
  return paths;
}

}  // namespace claudefs::manage

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "manage/describe.h"
#include "manage/volume_policy.h"

namespace claudefs::manage {
namespace {

constexpr const char* kReferenceHead = R"(# Commands and routes

<!-- Written by `claudefs reference > docs/commands.md`. Edit the table in src/manage/ instead. -->

[Configuration](configuration.md) explains sizes, counts and durations, and has the options of services and mounts.

- `--cluster FILE` or `CLAUDEFS_CLUSTER` names the cluster file, by default `/etc/claudefs/cluster.toml`.
- `--json` prints the result for scripts. `--yes` skips the question that a command asks on a terminal.
- *Audited* commands are in the [audit log](audit.md), as is every request but `GET`.
- Routes are below `/api/v1` of the [gateway](web.md), with the least role that they need. *Tenants* marks those that a
  [tenant's](tenants.md) users may call. `/api/v1/openapi.json` has their fields and results.
)";

std::string table_cell(std::string_view text) {
  std::string out;
  for (const char c : text.substr(0, text.find('\n')))
    out += c == '|' ? std::string("\\|") : std::string(1, c);
  return out;
}

std::string usage_word(const Argument& argument) {
  std::string word(argument.spelling);
  if (word.starts_with('-')) return word;
  for (char& c : word) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return argument.type == Argument::Type::texts ? word + "..." : word;
}

std::string argument_meaning(const Argument& argument) {
  std::string out = table_cell(argument.help);
  if (out.ends_with(':')) out.pop_back();
  if (out.contains("][")) out.insert(out.find("][") + 1, "\\");  // Markdown would see a link
  if (!argument.choices.empty())
    out += fmt::format("; one of {}", fmt::join(split_words(argument.choices), ", "));
  if (argument.max < UINT32_MAX) out += fmt::format("; {} to {}", argument.min, argument.max);
  if (!argument.fallback.empty()) out += fmt::format("; default: {}", argument.fallback);
  return argument.is_required ? out + "; required" : out;
}

std::string command_rows(const Operation& operation) {
  std::string about = table_cell(operation.summary), rows;
  for (const Argument& argument : operation.arguments) {
    const std::string_view name = argument.name();
    if (argument.in_command && name != "cluster" && name != "json")
      rows += fmt::format("| | `{}` | {} |\n", usage_word(argument), argument_meaning(argument));
    if (const char* field = operation.access.audit.only_with; field != nullptr && argument.field() == field)
      about += fmt::format(". *Audited* with `{}`", usage_word(argument));
  }
  if (operation.access.audit.is_recorded && operation.access.audit.only_with == nullptr)
    about += ". *Audited*";
  if (!operation.warning.empty()) about += fmt::format(". **{}**", operation.warning);
  return fmt::format("| `{}` | | {} |\n{}", operation.command, about, rows);
}

std::string route_row(const Operation& operation) {
  const std::string_view summary =
      operation.route.summary.empty() ? operation.summary : operation.route.summary;
  return fmt::format("| `{}` | {}{} | {} |\n", operation.route.line, name_of(operation.access.role),
                     operation.access.tenants == Tenants::refused ? "" : ", *tenants*", table_cell(summary));
}

}  // namespace

std::string reference_page() {
  std::string commands, routes, policies;
  for (const Operation& operation : operation_table().operations) {
    if (!operation.command.empty()) commands += command_rows(operation);
    if (!operation.route.line.empty()) routes += route_row(operation);
  }
  const auto word = [](bool yes) { return yes ? "yes" : "no"; };
  for (const PolicyKey& row : policy_keys())
    policies += fmt::format("| `{}={}` | {} | {} | {} | {} |\n", row.key, table_cell(row.syntax), row.help,
                            word(!row.fixed_at_creation), word(row.who == PolicyKey::tenants_too),
                            word(row.clones == PolicyKey::inherited));
  return fmt::format(
      "{}\n## Commands\n\n| command | argument | meaning |\n|---|---|---|\n{}"
      "\n## Volume policies\n\n| policy | meaning | can change | tenants set it | clones inherit it |\n"
      "|---|---|---|---|---|\n{}"
      "\n## Routes\n\n| route | role | meaning |\n|---|---|---|\n{}",
      kReferenceHead, commands, policies, routes);
}

}  // namespace claudefs::manage

// The command line of the table of operations: manage/operation.h.
#include <deque>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "app/cli.h"
#include "manage/describe.h"
#include "manage/reports/json_text.h"

namespace claudefs::app {
namespace {

// Where CLI11 stores an argument, in the member for its type.
struct BoundOption {
  const Argument& argument;
  CLI::Option* option = nullptr;
  bool flag = false;
  std::string text{};
  std::vector<std::string> texts{};
};

std::string value_name(const Argument& argument) {
  if (!argument.choices.empty()) return fmt::format("{{{}}}", fmt::join(split_words(argument.choices), ","));
  if (argument.type == Argument::Type::size) return "SIZE";
  if (argument.type == Argument::Type::decimal) return "FLOAT";
  if (!argument.is_integer() || argument.parse != nullptr) return "TEXT";
  return argument.max < UINT32_MAX ? fmt::format("UINT in [{} - {}]", argument.min, argument.max) : "UINT";
}

std::string usage_error(const Argument* argument, const std::string& text) {
  if (text.empty() && argument->choices.empty()) return "";
  const Result<Json> value = parse_argument(*argument, text);
  return value ? "" : value.error().text;
}

void bind_option(CLI::App* command, BoundOption& bound) {
  const Argument& argument = bound.argument;
  const std::string spelling(argument.spelling), help(argument.help);
  if (argument.type == Argument::Type::flag) {
    bound.option = command->add_flag(spelling, bound.flag, help);
    return;
  }
  CLI::Option* const option = bound.option = argument.type == Argument::Type::texts
                                                 ? command->add_option(spelling, bound.texts, help)
                                                 : command->add_option(spelling, bound.text, help);
  option->type_name(value_name(argument))->default_str(std::string(argument.fallback));
  option->required(argument.is_required);
  if (argument.has_variable) option->envname(variable_of(std::string(argument.name())));
  if (argument.takes_one_word) option->allow_extra_args(false);
  if (argument.splits_at_commas) option->delimiter(',');
  // Bad sizes and rates end with the exit status of a failure, not that of wrong usage.
  if (argument.type != Argument::Type::size && argument.parse == nullptr)
    option->check(std::bind_front(usage_error, &argument), "");
}

Result<void> take_option(const BoundOption& bound, Call& call) {
  const Argument& argument = bound.argument;
  if (argument.is_subject) {
    call.id = bound.text;
  } else if (argument.type == Argument::Type::flag) {
    if (bound.flag) call.body[argument.field()] = true;
  } else if (argument.type == Argument::Type::texts) {
    call.body[argument.field()] = bound.texts;
  } else if (!bound.text.empty() || argument.type == Argument::Type::text) {
    TRY_ASSIGN(Json value, parse_argument(argument, bound.text));
    call.body[argument.field()] = std::move(value);
  }
  return {};
}

Result<void> run_operation(Cli& cli, const Operation& operation, const std::deque<BoundOption>& options) {
  Call call{.body = Json::object()};
  Json typed = Json::object();
  for (const BoundOption& bound : options) {
    if (bound.option->count() == 0) continue;
    TRY(take_option(bound, call));
    typed[std::string(bound.argument.name())] = fmt::format("{}", fmt::join(bound.option->results(), " "));
  }
  Console console;
  const Result<void> done = run_command(operation, console, std::move(call), std::move(typed));
  cli.exit_code = console.exit_code;
  return done;
}

// A process may have made the group already.
CLI::App* command_at(Cli& cli, std::string_view words) {
  if (words.empty()) return &cli.root;
  const std::size_t space = words.rfind(' ');
  CLI::App* const parent = command_at(cli, space == words.npos ? "" : words.substr(0, space));
  const std::string name(words.substr(space + 1));
  for (CLI::App* command : parent->get_subcommands({}))
    if (command->get_name() == name) return command;
  CLI::App* const command = parent->add_subcommand(name);
  for (const Table::Group& group : operation_table().groups)
    if (group.command == words) command->description(std::string(group.summary))->require_subcommand(1);
  return command;
}

void add_operation(Cli& cli, const Operation& operation) {
  const auto options = std::make_shared<std::deque<BoundOption>>();
  const Run run = [&cli, &operation, options] { return run_operation(cli, operation, *options); };
  const std::string summary(operation.summary);
  CLI::App* const command = operation.has_config_option
                                ? add_command(cli, std::string(operation.command), summary, run)
                                : command_at(cli, operation.command)->description(summary);
  if (!operation.has_config_option) command->final_callback([&cli, run] { cli.run = run; });
  for (const Argument& argument : operation.arguments)
    if (argument.in_command) bind_option(command, options->emplace_back(argument));
  for (const BoundOption& bound : *options) {
    for (const std::string& other : split_words(bound.argument.excluded)) bound.option->excludes(other);
    for (const std::string& other : split_words(bound.argument.needed)) bound.option->needs(other);
    cli.may_be_empty[bound.option] = bound.argument.allows_empty;
  }
}

}  // namespace

void add_operations(Cli& cli) {
  for (const Operation& operation : operation_table().operations)
    if (!operation.command.empty()) add_operation(cli, operation);
  // For the manual and the tests, so help does not list it.
  CLI::App* const reference = cli.root.add_subcommand("reference", "print docs/commands.md")->group("");
  const CLI::Option* const json =
      reference->add_flag("--json")->description("the table of operations, for programs");
  reference->final_callback([&cli, json] {
    cli.run = [json] {
      fmt::print("{}",
                 json->count() != 0 ? json_text(describe_operations(nullptr)) + "\n" : reference_page());
      return Result<void>();
    };
  });
}

}  // namespace claudefs::app

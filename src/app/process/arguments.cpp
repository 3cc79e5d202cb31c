#include "app/process/arguments.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/edit_distance.h"
#include "base/unit_warnings.h"
#include "base/units.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

constexpr std::pair<std::string_view, std::chrono::microseconds> kOptionTimeUnits[] = {
    {"days", 24h}, {"hours", 1h}, {"minutes", 1min}, {"timeout", 1s}, {"-ms", 1ms}};

// For these options of processes, an empty value selects nothing: it is the default, or means "none".
constexpr std::string_view kMayBeEmpty[] = {"address",  "ca-file", "endpoint", "gid-map", "key-file",
                                            "log-file", "prefix",  "region",   "uid-map"};
// Services often get their options from templates, which leave the unused ones empty.
bool may_be_empty(const CLI::App& command, const std::string& option) {
  return command.get_option_no_throw("--config") != nullptr ||
         command.get_parent()->get_name() == "playground" || command.get_name() == "serve" ||
         std::ranges::count(kMayBeEmpty, option) != 0;
}

constexpr std::pair<std::string_view, std::string_view> kVerbSynonyms[] = {
    {"ls", "list"},       {"show", "list"},  {"show", "status"}, {"list", "report"},
    {"list", "status"},   {"rm", "delete"},  {"rm", "remove"},   {"remove", "delete"},
    {"delete", "remove"}, {"add", "create"}, {"create", "add"},  {"unmount", "umount"}};

void print_unit_warning(const std::string& warning) {
  if (!warning.empty()) fmt::print(stderr, "claudefs: warning: {}\n", warning);
}

std::string warn_of_bits(const std::string& rate) {
  print_unit_warning(bits_warning(rate));
  return "";
}

// These two rewrite `text` as a bare number, or return an error.
std::string convert_duration(std::chrono::microseconds unit, std::string& text) {
  if (double number = 0; CLI::detail::lexical_cast(text, number))
    return number >= 0 ? "" : "the time must not be negative";
  const Result<std::chrono::microseconds> time = parse_duration(text);
  if (!time) return time.error().text;
  if (unit >= 1h) print_unit_warning(months_warning(text));
  text = *time % unit == 0us ? std::to_string(*time / unit)
                             : fmt::format("{}", std::chrono::duration<double>(*time) / unit);
  return "";
}
std::string convert_count(std::string& text) {
  if (text.starts_with("0x")) return "";
  const Result<u64> count = parse_count(text);
  if (!count) return count.error().text;
  text = std::to_string(*count);
  return "";
}

// Empty if none is close.
std::string_view closest_verb(const std::vector<std::string>& verbs, std::string_view word) {
  for (const auto& [typed, meant] : kVerbSynonyms)
    if (typed == word && std::ranges::count(verbs, meant) != 0) return meant;
  const auto distance = [word](const std::string& verb) { return edit_distance(word, verb); };
  const auto closest = std::ranges::min_element(verbs, {}, distance);
  return distance(*closest) <= std::min<std::size_t>(2, word.size() / 2) ? std::string_view(*closest) : "";
}

std::vector<std::string> verbs_of(const CLI::App& group) {
  std::vector<std::string> verbs;
  for (const CLI::App* verb : group.get_subcommands({}))
    if (!verb->get_group().empty()) verbs.push_back(verb->get_name());
  return verbs;
}

const CLI::App* verb_named(const CLI::App& group, const std::string& word) {
  const auto named = group.get_subcommands([&word](const CLI::App* verb) { return verb->check_name(word); });
  return named.empty() ? nullptr : named.front();
}

// For `--name` or `--name=VALUE`.
const CLI::Option* long_option_named(const CLI::App& command, const std::string& word) {
  return word.starts_with("--") ? command.get_option_no_throw(word.substr(0, word.find('='))) : nullptr;
}

}  // namespace

void mark_empty_values(const CLI::App& root, std::vector<std::string>& arguments) {
  const CLI::App* command = &root;
  auto word = arguments.begin();
  for (; word != arguments.end() && verb_named(*command, *word) != nullptr; ++word)
    command = verb_named(*command, *word);
  if (command->get_prefix_command()) return;  // its words may be another program's
  for (; word != arguments.end() && *word != "--"; ++word) {
    const CLI::Option* const option = long_option_named(*command, *word);
    if (option == nullptr || option->get_items_expected_min() == 0) continue;
    const auto is_only_commas = [option](std::string_view value) {
      return !value.empty() && value.find_first_not_of(option->get_delimiter()) == value.npos;
    };
    const std::size_t end = std::min(word->find('='), word->size());
    const std::string attached = word->substr(std::min(end + 1, word->size()));
    const bool takes_next = attached.empty() && word + 1 != arguments.end();
    if (is_only_commas(attached) || (takes_next && long_option_named(*command, word[1]) != nullptr)) {
      word->resize(end);
      word = arguments.insert(word + 1, "");
    } else if (takes_next && is_only_commas(word[1])) {
      word[1].clear();
    }
  }
}

void accept_units(CLI::App& parent) {
  for (CLI::App* command : parent.get_subcommands({})) {
    for (CLI::Option* option : command->get_options()) {
      const std::string name = option->get_single_name(), type = option->get_type_name();
      if (name == "bwlimit" || name.ends_with("-rate")) option->check(warn_of_bits, "");
      if (!type.starts_with("UINT") && !type.starts_with("INT") && !type.starts_with("FLOAT")) continue;
      if (name.ends_with("inodes")) option->transform(CLI::Validator(convert_count, ""));
      for (const auto& [suffix, unit] : kOptionTimeUnits)
        if (name.ends_with(suffix))
          option->transform(CLI::Validator(std::bind_front(convert_duration, unit), ""));
    }
    accept_units(*command);
  }
}

Result<void> check_no_empty_values(const CLI::App& root, const std::map<const CLI::Option*, bool>& declared) {
  for (const CLI::App* command : root.get_subcommands()) {
    for (const CLI::Option* option : command->get_options())
      if (std::ranges::count(option->results(), "") != 0 &&
          !(declared.contains(option) ? declared.at(option)
                                      : may_be_empty(*command, option->get_single_name())))
        return fail(Errc::invalid_argument,
                    fmt::format("{}: the value is empty; give one, or leave it out", option->get_name()));
    TRY(check_no_empty_values(*command, declared));
  }
  return {};
}

std::string explain_parse_error(const CLI::App& root, std::span<const std::string> arguments,
                                const CLI::ParseError& error) {
  const CLI::App* command = &root;
  std::string path = root.get_name();
  for (; !arguments.empty(); arguments = arguments.subspan(1)) {
    const CLI::App* const verb = verb_named(*command, arguments.front());
    if (verb == nullptr) break;
    command = verb;
    path += " " + command->get_name();
  }
  const std::vector<std::string> verbs = verbs_of(*command);
  if (verbs.empty() || !command->get_subcommands().empty())
    return fmt::format("{} (see `{} --help`)", error.what(), path);
  std::string text = fmt::format("`{}` needs a command", path);
  if (!arguments.empty() && !arguments.front().starts_with('-')) {
    text = fmt::format("there is no command `{}`", arguments.front());
    if (const std::string_view meant = closest_verb(verbs, arguments.front()); !meant.empty())
      text += fmt::format("; did you mean `{} {}`?", path, meant);
  }
  if (command == &root) return text + " (see `claudefs --help`)";
  return fmt::format("{} (`{}` has {})", text, path, CLI::detail::join(verbs, ", "));
}

}  // namespace claudefs::app

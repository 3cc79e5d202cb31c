// An argument of an administrative operation: an option or operand of its command, and a field of its route.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "web/route.h"

namespace claudefs::manage {

using web::Json;

// All views are of static text. Several names in one view are separated by '|'.
struct Argument {
  // A command reads a count as 500k and a size as 10GiB. In JSON both are integers, like a number.
  enum class Type : u8 { text, secret, texts, flag, number, count, size, decimal };
  using Parse = Result<u64> (*)(const Argument&, std::string_view text);
  using Check = Result<void> (*)(std::string_view text);
  using Doubt = std::string (*)(std::string_view text);  // returns a warning, or ""

  Argument required() const { return with(&Argument::is_required, true); }
  Argument named(std::string_view name) const { return with(&Argument::field_name, name); }
  Argument one_of(std::string_view words) const { return with(&Argument::choices, words); }
  // For OpenAPI only: `run` checks the value, and may accept further spellings.
  Argument described_as(std::string_view words) const { return with(&Argument::described_choices, words); }
  Argument by_default(std::string_view text) const { return with(&Argument::fallback, text); }
  Argument within(u64 least, u64 most) const {
    return with(&Argument::min, least).with(&Argument::max, most);
  }
  // With seconds, minutes, hours or days, a command also takes any duration.
  Argument in(std::string_view name) const { return with(&Argument::unit, name); }
  Argument command_only() const { return with(&Argument::in_request, false); }
  Argument request_only() const { return with(&Argument::in_command, false); }
  // Without it, the act is wider, and what it deletes or exposes cannot be taken back. A request therefore
  // fails if it is empty, or misplaced in the query.
  Argument restricts() const { return with(&Argument::is_restriction, true); }
  // Sizes, rates, hours and days have their own: manage/value_warnings.h.
  Argument doubted_by(Doubt function) const { return with(&Argument::doubt, function); }
  Argument as_subject() const { return with(&Argument::is_subject, true); }

  // These concern only the command line.
  Argument excludes(std::string_view options) const { return with(&Argument::excluded, options); }
  Argument needs(std::string_view options) const { return with(&Argument::needed, options); }
  Argument may_be_empty() const { return with(&Argument::allows_empty, true); }
  Argument environment() const { return with(&Argument::has_variable, true); }
  Argument one_at_a_time() const { return with(&Argument::takes_one_word, true); }
  Argument comma_separated() const { return with(&Argument::splits_at_commas, true); }
  Argument parsed_by(Parse function) const { return with(&Argument::parse, function); }
  Argument checked_by(Check function) const { return with(&Argument::check, function); }

  std::string_view name() const;  // "dry-run" for "-n,--dry-run"
  std::string field() const;      // "dry_run", unless it is named()
  bool is_integer() const { return type == Type::number || type == Type::count || type == Type::size; }

  template <class T>
  Argument with(T Argument::* member, T value) const {
    Argument copy = *this;
    copy.*member = value;
    return copy;
  }

  Type type = Type::text;
  std::string_view spelling;  // "--bytes", "-r,--recursive", or the operand "name"
  std::string_view help;
  std::string_view field_name, choices, described_choices, fallback, unit, excluded, needed;
  u64 min = 0, max = INT64_MAX;
  Parse parse = nullptr;
  Check check = nullptr;
  Doubt doubt = nullptr;
  bool in_command = true, in_request = true, for_tenants = true;
  bool is_subject = false;  // it is Call::id, and the {segment} of the route
  bool is_required = false, is_policy = false, is_restriction = false;
  bool allows_empty = false, has_variable = false, takes_one_word = false, splits_at_commas = false;
};

std::string doubt_months(std::string_view text);  // for a text with a time that may be months long

namespace arg {
using Name = std::string_view;
inline Argument text(Name name, Name help) { return {Argument::Type::text, name, help}; }
inline Argument secret(Name name, Name help) { return {Argument::Type::secret, name, help}; }  // not logged
inline Argument texts(Name name, Name help) { return {Argument::Type::texts, name, help}; }
inline Argument flag(Name name, Name help) { return {Argument::Type::flag, name, help}; }
inline Argument number(Name name, Name help) { return {Argument::Type::number, name, help}; }
inline Argument count(Name name, Name help) { return {Argument::Type::count, name, help}; }
inline Argument size(Name name, Name help) { return Argument{Argument::Type::size, name, help}.in("bytes"); }
inline Argument decimal(Name name, Name help) { return {Argument::Type::decimal, name, help}; }
inline Argument subject(Name name, Name help) { return text(name, help).required().as_subject(); }
// For a route that creates or changes.
inline Argument create_only() { return flag("create_only", "fail with 409 if it exists").request_only(); }
}  // namespace arg

using Arguments = std::vector<Argument>;
Arguments operator+(Arguments first, const Arguments& second);

std::vector<std::string> split_words(std::string_view words);  // at '|'

// One word of a command line or a query, as the argument's JSON value. Errors of both: invalid_argument.
Result<Json> parse_argument(const Argument& argument, std::string_view text);
// Checks the range and the choices of a value that has the right JSON type.
Result<void> check_argument(const Argument& argument, const Json& value);

}  // namespace claudefs::manage

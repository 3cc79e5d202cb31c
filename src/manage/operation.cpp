#include "manage/operation.h"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>

#include "base/check.h"
#include "manage/audit/commands.h"
#include "manage/local/ask.h"
#include "manage/tenancy.h"
#include "manage/value_warnings.h"

namespace claudefs::manage {
namespace {

void add_defaults(const Operation& operation, bool Argument::* applies, Json& body) {
  for (const Argument& argument : operation.arguments)
    if (argument.*applies && !argument.fallback.empty() && !body.contains(argument.field()))
      body[argument.field()] = parse_argument(argument, argument.fallback).value();
}

bool is_recorded_call(const Operation& operation, const Call& call) {
  const Audit audited = operation.access.audit;
  return audited.is_recorded && (audited.only_with == nullptr || call.body.contains(audited.only_with));
}

// What a user at a terminal must confirm; empty if nothing.
Result<std::string> consequence_of(const Operation& operation, const Call& call, const Json& typed) {
  if (operation.confirm != nullptr) return operation.confirm(call);
  if (operation.warning.empty() || !is_recorded_call(operation, call) || call.flag("dry_run")) return "";
  std::string line(operation.command);
  for (const Argument& argument : operation.arguments)
    if (const std::string name(argument.name());
        argument.type != Argument::Type::flag && typed.contains(name))
      line += " " + typed[name].get<std::string>();
  return fmt::format("{}: {}", line, operation.warning);
}

void print_value_warnings(const Operation& operation, const Call& call, const Json& typed) {
  Json given = call.body;
  for (const Argument& argument : operation.arguments)  // the body has numbers without their units
    if (const std::string name(argument.name());
        argument.in_command && argument.type != Argument::Type::texts && typed.contains(name))
      given[argument.field()] = typed[name];
  Arguments options = operation.arguments;
  std::erase_if(options, [](const Argument& argument) { return !argument.in_command; });
  for (const std::string& warning : value_warnings(options, given))
    fmt::print(stderr, "claudefs: warning: {}\n", warning);
}

Result<void> execute_command(const Operation& operation, Console& console, Call call, const Json& typed) {
  print_value_warnings(operation, call, typed);
  if (operation.prepare != nullptr) TRY(operation.prepare(console, call));
  // Before there is a session, which would expire while the question waits.
  TRY_ASSIGN(const std::string consequence, consequence_of(operation, call, typed));
  if (!consequence.empty() && !call.flag("yes") && !confirm_on_terminal(consequence))
    return fail(Errc::cancelled, "nothing was changed");
  if (operation.local != nullptr) return operation.local(console, call);
  TRY_ASSIGN(const Json result, perform(console, operation.run, call, operation.accepts));
  console.print(result);
  if (!console.json && operation.text != nullptr) std::fputs(operation.text(result, call).c_str(), stdout);
  return {};
}

// Moves query parameters into the body, and checks all values. An empty optional text means its default.
Result<void> complete_request(const Operation& operation, Call& call) {
  for (const Argument& argument : operation.arguments) {
    if (!argument.in_request || argument.is_subject) continue;
    const std::string field = argument.field();
    const auto named = [&field](const Error& error) {
      const char* const format = error.text.starts_with("must") ? "'{}' {}" : "'{}': {}";
      return fail(error.code, fmt::format(fmt::runtime(format), field, error.text));
    };
    if (const auto given = call.query.find(field); given != call.query.end() && !given->second.empty()) {
      Result<Json> value = parse_argument(argument, given->second);
      if (!value) return named(value.error());
      call.body[field] = std::move(*value);
    }
    if (call.body.contains(field) && call.body[field] == "" && !argument.is_required) {
      if (argument.is_restriction)
        return fail(Errc::invalid_argument,
                    fmt::format("'{}' is empty: give a value, or leave it out", field));
      call.body.erase(field);
    }
    if (!call.body.contains(field)) {
      if (argument.is_required) return fail(Errc::invalid_argument, fmt::format("'{}' is missing", field));
      continue;
    }
    if (!argument.for_tenants && !call.user.tenant.empty())
      return fail(Errc::access_denied, fmt::format("only the cluster's administrators can set '{}'", field));
    if (call.body[field] == "" && !argument.allows_empty)
      return fail(Errc::invalid_argument, fmt::format("'{}' is empty", field));
    if (const Result<void> valid = check_argument(argument, call.body[field]); !valid)
      return named(valid.error());
  }
  add_defaults(operation, &Argument::in_request, call.body);
  return {};
}

}  // namespace

void Table::add(Operation operation) {
  const Endpoint& route = operation.route;
  for (const Operation& other : operations) {
    CFS_CHECK(operation.command.empty() || other.command != operation.command);
    CFS_CHECK(route.line.empty() || (other.route.line != route.line && other.route.id != route.id));
  }
  if (!route.line.empty()) {
    CFS_CHECK(operation.run != nullptr && !route.id.empty());
    CFS_CHECK(route.method() != "GET" || !operation.access.audit.is_recorded);
  }
  CFS_CHECK(operation.run != nullptr || operation.local != nullptr);
  CFS_CHECK(operation.access.tenants != Tenants::own_volume || route.line.contains("{volume}"));
  Arguments& arguments = operation.arguments;
  if (operation.confirm != nullptr || !operation.warning.empty())
    arguments.push_back(arg::flag("--yes", "do not ask").command_only());
  if (operation.output != Operation::Output::only_text)
    arguments.push_back(arg::flag("--json", "for scripts").command_only());
  if (operation.has_cluster_option)
    arguments.push_back(
        arg::text("--cluster", "the cluster's file").by_default(kClusterFile).environment().command_only());
  for (Argument& argument : arguments) {
    argument.in_command &= !operation.command.empty();
    argument.in_request &= !route.line.empty();
    argument.allows_empty |= operation.has_config_option;
  }
  std::erase_if(arguments, [](const Argument& each) { return !each.in_command && !each.in_request; });
  operations.push_back(std::move(operation));
}

Result<void> run_command(const Operation& operation, Console& console, Call call, Json typed) {
  const bool is_recorded = is_recorded_call(operation, call);
  add_defaults(operation, &Argument::in_command, call.body);
  call.user.role = Role::admin;
  console.cluster_file = call.text("cluster").value_or(kClusterFile);
  console.noun = operation.command.substr(0, operation.command.find(' '));
  console.json = call.flag("json");
  console.one_line = operation.output == Operation::Output::json_line;
  typed.erase("cluster");
  audit::Act act{console.cluster_file, std::string(operation.command), std::move(typed)};
  for (const Argument& argument : operation.arguments)
    if (const std::string name(argument.name());
        argument.type == Argument::Type::secret && act.arguments.contains(name))
      act.secrets.push_back(std::exchange(act.arguments[name], "(hidden)"));
  const auto execute = [&] { return execute_command(operation, console, std::move(call), act.arguments); };
  return is_recorded ? audit::run_and_record(act, execute, console.exit_code) : execute();
}

Reply run_request(const Operation* operation, Context* context, Call call) {
  if (!call.user.tenant.empty()) {
    CFS_CHECK(operation->access.tenants != Tenants::refused);  // web::Site has checked it, and the role
    co_await check_tenant_exists(context, call.user);
    if (operation->access.tenants == Tenants::own_volume)
      co_await check_own_volume(context, call.user, call.id);
  }
  co_await complete_request(*operation, call);
  Result<Json> reply = co_await operation->run(context, call).result();
  // The servers list all volumes if one is missing, and it may have been deleted since the check above.
  if (!reply && !call.user.tenant.empty() && reply.error().text.contains("; there are: "))
    co_return fail(reply.error().code, "your tenant has no volume of this name");
  Json result = co_await std::move(reply);
  if (result.is_array() && operation->route.is_paged()) co_return web::page_of(call, std::move(result));
  co_return result;
}

}  // namespace claudefs::manage

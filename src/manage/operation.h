// The table of administrative operations. Commands, completion, REST routes, the OpenAPI description, the
// UI's forms and docs/commands.md all follow from it. Each noun's rows are in ops/NOUN.cpp.
// docs/decisions/0100-table-of-operations.md
#pragma once

#include "manage/context.h"

namespace claudefs::manage {

using web::Role;

enum class Tenants : u8 {
  refused,
  filtered,    // `run` confines itself to Call::user's tenant
  own_volume,  // the subject must be a volume of the user's tenant
};

// Whether a command is recorded. A gateway records every request but GET.
struct Audit {
  static const Audit never, always;
  static constexpr Audit with(const char* field) { return {true, field}; }  // otherwise it only reads

  bool is_recorded;
  const char* only_with;
};
inline constexpr Audit Audit::never{false, nullptr}, Audit::always{true, nullptr};

// It has no defaults, so no operation compiles without these three decisions.
struct Access {
  Access(Role least, Tenants for_tenants, Audit audited)
      : role(least), tenants(for_tenants), audit(audited) {}
  Role role;  // of a gateway's user. A command has the rights of its cluster file
  Tenants tenants;
  Audit audit;
};

struct Endpoint {
  std::string_view method() const { return line.substr(0, line.find(' ')); }
  std::string_view path() const { return line.substr(line.find(' ') + 1); }
  bool has_body() const { return method() != "GET" && method() != "DELETE"; }  // else a query
  // A feed goes by cursors instead.
  bool is_paged() const { return result.ends_with("Page") && result != "FeedPage"; }

  std::string_view line;     // "PATCH /volumes/{volume}/quota"
  std::string_view id;       // OpenAPI's operationId
  std::string_view result;   // a schema of web/openapi.yaml. For a page, `run` may return all items
  std::string_view summary;  // if the route differs from the command, as by not waiting
};

struct Operation {
  enum class Output : u8 { json, json_line, only_text };  // with --json

  std::string_view command;  // "volume create". It or the route may be empty
  Endpoint route;
  std::string_view summary;
  Access access;
  Arguments arguments;
  std::string_view warning;  // what cannot be undone, for dialogs and the reference

  Run run = nullptr;

  // The rest concerns only the command, and is in the order of execution.
  // Translates what only this machine knows, such as a path in a mount, into fields for `run`.
  Result<void> (*prepare)(Console&, Call&) = nullptr;
  // The consequence that a user at a terminal must confirm, unless it is empty. Adds --yes.
  Result<std::string> (*confirm)(const Call&) = nullptr;
  // Replaces `run` and `text`, for a command that prints as it goes, asks a mount, or needs no cluster.
  Result<void> (*local)(Console&, const Call&) = nullptr;
  std::string (*text)(const Json& result, const Call&) = nullptr;  // after what Context::show() has printed

  ClusterFile accepts = ClusterFile::administrator;
  Output output = Output::json;
  bool has_cluster_option = true;
  bool has_config_option = false;  // then all options may be empty, as templates leave them
};

struct Table {
  struct Group {
    std::string_view command, summary;
  };
  void group(std::string_view command, std::string_view summary) { groups.push_back({command, summary}); }
  // Appends --cluster, --json and --yes as the row asks. A repeated name or an inconsistent row is a bug.
  void add(Operation operation);

  std::vector<Group> groups;
  std::vector<Operation> operations;
};

const Table& operation_table();

// The two ways to run an operation. `typed` has the command's words by Argument::name(), for the audit log.
Result<void> run_command(const Operation& operation, Console& console, Call call, Json typed);
Reply run_request(const Operation* operation, Context* context, Call call);

}  // namespace claudefs::manage

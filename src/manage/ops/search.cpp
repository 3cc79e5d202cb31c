// Queries on a volume's index. docs/search.md
#include <unistd.h>

#include <fmt/format.h>

#include "base/log.h"
#include "base/progress_line.h"
#include "bootstrap/connection.h"
#include "manage/core/cluster_access.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mounted_path.h"
#include "manage/local/owner_names.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/reports/search_output.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

using search::QueryKind;

struct SearchFlags {
  std::string cluster = kClusterFile;
  std::string volume, path, user, group, report;
  search::Query query;
  bool json = false, csv = false, print0 = false;
};

using FetchPage = std::function<runtime::Task<Result<search::ResultPage>>(search::QueryRequest)>;

runtime::Task<Result<search::ResultPage>> fetch_through_mount(MountedPath mounted,
                                                              search::QueryRequest request) {
  const MountQuestion question{.search = MountSearch{request}, .search_gid = request.query.gid};
  MountAnswer answer = co_await ask_behind_mount(mounted.mount, question);
  if (answer.search) co_return std::move(*answer.search);
  co_return fail(Errc::unsupported,
                 fmt::format("an older release serves the mount: run `claudefs mount --replace {}`",
                             mounted.mount_point));
}

// Returns the index's age in milliseconds.
runtime::Task<Result<u64>> print_query(FetchPage fetch, search::QueryRequest request, SearchOutput output) {
  ProgressLine progress(::isatty(2) != 0, monotonic_seconds);
  for (;;) {
    const Result<search::ResultPage> page = co_await fetch(request).result();
    if (page && page->columns.empty())
      progress.show(page->scanned != 0 ? "indexing" : "waiting", page->scanned, 0);
    else
      progress.end();
    if (!page) co_return fail(page.error());
    if (!page->columns.empty()) co_await output.print(*page);
    if (page->end) co_return page->age_ms;
    request.position = page->next;
  }
}

runtime::Task<Result<void>> print_queries(FetchPage fetch, search::QueryRequest request,
                                          const SearchFlags* flags, SearchOutput output) {
  const std::pair<QueryKind, const char*> reports[] = {
      {QueryKind::users, "Largest users"},
      {QueryKind::directories, "Largest directories, without their subdirectories"},
      {QueryKind::stale, "Stale data"},
      {QueryKind::growth, "Growth"}};
  u64 age_ms = 0;
  if (flags->report != "all")
    age_ms = co_await print_query(fetch, request, output);
  else
    for (const auto& [kind, title] : reports) {
      if (kind == QueryKind::growth && request.query.path != "/") continue;
      output.title = fmt::format("{}{}\n", kind == QueryKind::users ? "" : "\n", title);
      request.query.kind = kind;
      age_ms = co_await print_query(fetch, request, output);
    }
  if (age_ms > 60'000)
    fmt::print(stderr, "claudefs: the index is {} s old; see `claudefs why`\n", age_ms / 1000);
  else if (!flags->json && ::isatty(1) != 0)
    fmt::print(stderr, "(as of {} s ago)\n", age_ms / 1000);
  co_return Result<void>();
}

runtime::Task<Result<void>> search_cluster(runtime::Env& env, const SearchFlags* flags, SearchOutput output) {
  std::string file = flags->cluster;
  const std::string playground = default_playground_directory() + "/cluster.toml";
  if (file == kClusterFile && ::access(kClusterFile, F_OK) != 0 && errno == ENOENT &&
      ::access(playground.c_str(), R_OK) == 0)
    file = playground;
  if (!may_read_cluster_file(file))
    co_return fail(Errc::access_denied,
                   "run this in a ClaudeFS mount, give a path in one, or name a cluster file with --cluster");
  const cluster::ClusterSpec spec = co_await load_cluster_file(file);
  const ClusterClient cluster = connect_cluster(env, spec, {}, std::chrono::seconds(15));
  const meta::FindVolume find{flags->volume.empty() ? meta::kDefaultVolumeName : flags->volume};
  const Result<meta::Volume> volume = co_await cluster.router->call(ShardId{0}, find).result();
  Result<void> done;
  if (volume) {
    const search::QueryRequest request{
        volume->id, spec.enrolled ? bootstrap::process_caller() : meta::Caller(), {}, flags->query};
    done = co_await print_queries(
               std::bind_front(search::fetch_page, std::ref(*cluster.rpc), std::ref(*cluster.router)),
               request, flags, output)
               .result();
  }
  co_await cluster.rpc->stop();
  if (!volume) co_return fail(explained(volume.error(), file));
  co_return done;
}

Result<void> complete_query(SearchFlags& flags) {
  search::Query& query = flags.query;
  if (flags.report == "all" && (flags.json || flags.csv))
    return fail(Errc::invalid_argument,
                "--json and --csv print one report: name users, groups, directories, stale or growth");
  if (const auto kind = std::ranges::find(search::kQueryKinds, flags.report);
      kind != search::kQueryKinds.end())
    query.kind = static_cast<QueryKind>(kind - search::kQueryKinds.begin());
  if (!flags.user.empty()) {
    TRY_ASSIGN(query.uid, look_up_owner(OwnerKind::user, flags.user));
  }
  if (!flags.group.empty()) {
    TRY_ASSIGN(query.gid, look_up_owner(OwnerKind::group, flags.group));
  }
  return {};
}

Result<void> run_search(SearchFlags flags) {
  log::set_level(log::Level::error);
  TRY(complete_query(flags));
  SearchOutput output{.readable = flags.query.kind != QueryKind::sql};
  using enum SearchOutput::Format;
  output.format = flags.json                            ? json
                  : flags.csv                           ? csv
                  : flags.print0                        ? paths0
                  : flags.query.kind == QueryKind::find ? paths
                                                        : table;
  if (flags.query.gid) flags.query.kind = QueryKind::find_in_group;
  std::optional<MountedPath> mounted;
  if (flags.volume.empty()) {
    TRY_ASSIGN(mounted, PathLocator().locate(flags.path));
  }
  if (!mounted && !flags.path.empty() && flags.volume.empty())
    return fail(Errc::invalid_argument,
                fmt::format("{} is not in a ClaudeFS mount; for a path inside a volume, add --volume NAME",
                            flags.path));
  // Such paths look local, and often go to `xargs rm`.
  if (!mounted && flags.volume.empty() && (output.format == paths || output.format == paths0))
    return fail(Errc::invalid_argument,
                "this directory is not in a ClaudeFS mount: give a path in one, or --volume NAME");
  if (!mounted) {
    flags.query.path = flags.path.empty() ? "/" : flags.path;
    return run_on_reactor(
        [&](runtime::Reactor& reactor) { return search_cluster(reactor.env(), &flags, output); });
  }
  if (output.readable && mounted->inode != InodeId{} && !mounted->is_directory)
    return fail(Errc::not_directory,
                fmt::format("{} is a file: give a directory", printable_path(flags.path)));
  flags.query.path = mounted->path;
  if (output.readable) {
    output.in_volume = mounted->path == "/" ? "" : mounted->path;
    output.prefix = mounted->local == "/" ? "" : mounted->local;
  }
  return run_on_reactor([&](runtime::Reactor&) {
    return print_queries(std::bind_front(fetch_through_mount, *mounted), {.query = flags.query}, &flags,
                         output);
  });
}

template <QueryKind kKind>
Result<void> search_here(Console& console, const Call& call) {
  search::Query query{.kind = kKind,
                      .sql = text_of(call, "sql"),
                      .name = text_of(call, "name"),
                      .type = text_of(call, "type"),
                      .min_size = call.number("min_size"),
                      .days = call.number("days"),
                      .depth = call.body.value("depth", 1u),
                      .limit = call.body["limit"],
                      .fresh = call.flag("fresh")};
  return run_search({.cluster = console.cluster_file,
                     .volume = text_of(call, "volume"),
                     .path = text_of(call, "path"),
                     .user = text_of(call, "user"),
                     .group = text_of(call, "group"),
                     .report = text_of(call, "report"),
                     .query = std::move(query),
                     .json = console.json,
                     .csv = call.flag("csv"),
                     .print0 = call.flag("print0")});
}

Arguments search_options(std::string_view default_limit) {
  return {arg::text("--volume", "search this volume without a mount; the path is then inside it"),
          arg::flag("--fresh", "first wait until the index has all committed changes"),
          arg::number("--limit", "at most so many rows; 0: all").by_default(default_limit),
          arg::flag("--csv", "for spreadsheets").excludes("--json")};
}

constexpr u64 kMaxSearchRows = 10'000;
constexpr u64 kMaxSearchBytes = 8_MiB;

template <class Number>
Result<void> take_parameter(http::Fields& fields, const char* name, u64 max, Number& out) {
  if (fields[name].empty()) return {};
  TRY_ASSIGN(out, web::parse_number(name, fields[name], max));
  return {};
}

Result<search::Query> search_query_of(http::Fields fields) {
  const auto kind = std::ranges::find(search::kQueryKinds, fields["kind"]);
  if (kind == search::kQueryKinds.end())
    return fail(Errc::invalid_argument,
                "kind is one of sql, find, du, users, groups, directories, stale and growth");
  search::Query query{static_cast<search::QueryKind>(kind - search::kQueryKinds.begin()), fields["sql"],
                      fields["path"], fields["name"], fields["type"]};
  for (const char* filter : {"name", "type", "uid", "gid", "min_size"})
    if (query.kind != search::QueryKind::find && !fields[filter].empty())
      return fail(Errc::invalid_argument, std::string(filter) + " applies only to kind=find");
  if (const std::string& fresh = fields["fresh"]; !fresh.empty() && fresh != "true" && fresh != "false")
    return fail(Errc::invalid_argument, "fresh is true or false");
  query.fresh = fields["fresh"] == "true";
  query.limit = 100;
  TRY(take_parameter(fields, "uid", UINT32_MAX, query.uid));
  TRY(take_parameter(fields, "gid", UINT32_MAX, query.gid));
  if (query.gid) query.kind = search::QueryKind::find_in_group;
  TRY(take_parameter(fields, "min_size", INT64_MAX, query.min_size));
  TRY(take_parameter(fields, "days", 100'000, query.days));
  TRY(take_parameter(fields, "depth", 100'000, query.depth));
  TRY(take_parameter(fields, "limit", kMaxSearchRows, query.limit));
  return query;
}

Reply get_search(Context* context, Call call) {
  search::QueryRequest request;
  request.query = co_await search_query_of(call.query);
  request.volume = (co_await context->router.call(ShardId{0}, meta::FindVolume(call.id))).id;
  const u64 limit = request.query.limit++;  // one more shows that there are more
  const runtime::Instant deadline = context->env.now() + std::chrono::seconds(60);
  Json rows = Json::array(), columns = Json::array();
  for (;;) {
    const auto page = co_await search::fetch_page(context->rpc, context->router, request).result();
    if (!page)
      co_return fail(page.error().code == Errc::not_configured ? Errc::not_found : page.error().code,
                     page.error().text);
    for (const search::Row& row : co_await search::parse_rows(*page))
      rows.push_back(search_row_json(page->columns, row));
    request.position = page->next;
    if (!page->end && page->next.offset < kMaxSearchBytes) {
      if (context->env.now() < deadline) continue;
      co_return fail(Errc::timed_out, page->scanned != 0
                                          ? "the index is being built; try again later"
                                          : "the query takes over a minute; run it with `claudefs query`");
    }
    const bool truncated = !page->end || rows.size() > limit;
    if (rows.size() > limit) rows.erase(limit);
    for (const search::Column& column : page->columns) columns.push_back(column.name);
    co_return Json{
        {"columns", columns}, {"rows", rows}, {"truncated", truncated}, {"age_seconds", page->age_ms / 1000}};
  }
}

}  // namespace

void add_search_operations(Table& table) {
  const Access reads{Role::admin, Tenants::refused, Audit::never};  // results name everybody's files
  const Argument path = arg::text("path", "a directory in a mount; default: this one");
  const Argument name = arg::text("--name", "a pattern such as '*.ckpt'");
  const Argument type = arg::text("--type", "file, directory, symlink, fifo, socket, character or block");
  const Argument depth =
      arg::number("--depth", "levels of subdirectories to show").within(0, UINT32_MAX).by_default("1");
  const auto days = [](std::string_view help) {
    return arg::number("--days", help).in("days").within(0, UINT32_MAX);
  };
  table.add(
      {.command = "query",
       .summary = "run SQL over the metadata of all files in a volume",
       .access = reads,
       .arguments =
           Arguments{arg::text("sql", "a SELECT on the table `files`; \"DESCRIBE files\" lists its columns")
                         .required(),
                     arg::text("path", "a mount of the volume; default: this directory")} +
           search_options("0"),
       .local = search_here<QueryKind::sql>});
  table.add({.command = "find",
             .summary = "find files by name, owner, group, size or age, from the index",
             .access = reads,
             .arguments = Arguments{path, name, type, arg::text("--user", "the owner's name or uid"),
                                    arg::text("--group", "the group's name or gid"),
                                    arg::size("--min-size", "such as 10GiB"),
                                    days("mtime is so many days old; ignores reads, and when a file was "
                                         "unpacked or moved: see `purge`"),
                                    arg::flag("--print0", "exact paths, each ended by NUL, for xargs -0")
                                        .excludes("--json|--csv")} +
                          search_options("0"),
             .local = search_here<QueryKind::find>});
  table.add({.command = "du",
             .summary = "show the sizes of directory trees, from the index",
             .access = reads,
             .arguments = Arguments{path, depth} + search_options("0"),
             .local = search_here<QueryKind::du>});
  table.add({.command = "report",
             .summary = "show the largest users, groups and directories, stale data and growth",
             .access = reads,
             .arguments = Arguments{arg::text("report", "which one")
                                        .one_of("all|users|groups|directories|stale|growth")
                                        .by_default("all"),
                                    path, days("stale: unused for so long (180); growth: the period (30)")} +
                          search_options("10"),
             .local = search_here<QueryKind::users>});
  table.add(
      {.route = {"GET /volumes/{volume}/search", "search", "SearchResult"},
       .summary = "query the volume's index",
       .access = reads,
       .arguments = {arg::text("kind", "of the query")
                         .one_of("sql|find|du|users|groups|directories|stale|growth")
                         .required(),
                     arg::text("sql", "one SELECT"), arg::text("path", "a directory"), name, type,
                     arg::number("uid", "the owner, for find"), arg::number("gid", "the group, for find"),
                     arg::number("min_size", "for find").in("bytes"),
                     days("a minimum age, or the period of growth"), depth,
                     arg::number("limit", "at most so many rows").within(0, kMaxSearchRows).by_default("100"),
                     arg::flag("fresh", "wait for all committed changes")},
       .run = get_search});
}

}  // namespace claudefs::manage

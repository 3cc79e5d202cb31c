#include "app/api/api.h"
#include "app/reports/search_output.h"

namespace claudefs::app::api {
namespace {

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
    return fail(Errc::invalid_argument, "kind is one of sql, find, du, users, directories, stale and growth");
  search::Query query{static_cast<search::QueryKind>(kind - search::kQueryKinds.begin()), fields["sql"],
                      fields["path"], fields["name"], fields["type"]};
  for (const char* filter : {"name", "type", "uid", "min_size"})
    if (query.kind != search::QueryKind::find && !fields[filter].empty())
      return fail(Errc::invalid_argument, std::string(filter) + " applies only to kind=find");
  if (const std::string& fresh = fields["fresh"]; !fresh.empty() && fresh != "true" && fresh != "false")
    return fail(Errc::invalid_argument, "fresh is true or false");
  query.fresh = fields["fresh"] == "true";
  query.limit = 100;
  TRY(take_parameter(fields, "uid", UINT32_MAX, query.uid));
  TRY(take_parameter(fields, "min_size", INT64_MAX, query.min_size));
  TRY(take_parameter(fields, "days", 100'000, query.days));
  TRY(take_parameter(fields, "depth", 100'000, query.depth));
  TRY(take_parameter(fields, "limit", kMaxSearchRows, query.limit));
  return query;
}

web::Reply get_search(Context* context, web::Call call) {
  search::QueryRequest request;
  request.query = co_await search_query_of(call.query);
  request.volume = (co_await context->router.call(ShardId{0}, meta::FindVolume(call.id))).id;
  const u64 limit = request.query.limit++;  // one more shows that there are more
  const runtime::Instant deadline = context->env.now() + std::chrono::seconds(60);
  web::Json rows = web::Json::array(), columns = web::Json::array();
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
    co_return web::Json{
        {"columns", columns}, {"rows", rows}, {"truncated", truncated}, {"age_seconds", page->age_ms / 1000}};
  }
}

}  // namespace

std::vector<web::Route> search_routes(Context* context) {
  return {{"GET", "/volumes/{}/search", web::Role::admin, std::bind_front(get_search, context)}};
}

}  // namespace claudefs::app::api

#include "search/service.h"

#include <set>

#include "meta/rights.h"
#include "meta/squash.h"
#include "runtime/periodic.h"
#include "search/detail/indexer.h"

namespace claudefs::search {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kPolicyInterval = 15s;
constexpr runtime::Duration kTakeoverDelay = 30s;  // a node that only restarts causes no scan
constexpr runtime::Duration kQueryTimeout = 5min;
constexpr runtime::Duration kAbandonedWhileRunning = 10s, kAbandonedResult = 10min;
constexpr std::size_t kRunningQueries = 2, kMaxQueries = 32, kMaxQueriesPerUser = 8;
constexpr std::size_t kPageBytes = 1_MiB;

// Enrolled clients have the same limits here as on a mount.
Result<void> apply_rights(const net::Subject& from, QueryRequest& request) {
  if (from.kind != net::Subject::Kind::client) return {};
  TRY_ASSIGN(const meta::Rights rights, meta::parse_rights(from.rights));
  if (!rights.may_mount(request.volume))
    return fail(Errc::access_denied, "this client may not use that volume");
  if (!rights.may_speak_for(request.caller.uid)) request.caller = {meta::kNobody, meta::kNobody, {}};
  if (rights.squash_root) meta::squash(request.caller);
  return {};
}

class NodeService final : public Service {
 public:
  NodeService(runtime::Env& env, ServiceOptions options) : env_(env), options_(std::move(options)) {}

  void register_methods(net::MethodTable& methods) override {
    methods.on<QueryRequest>(
        [this](QueryRequest query, const net::Request& request) {
          return answer(std::move(query), request.from);
        },
        net::Subject::Kind::client);
  }
  void start(cluster::Router& router) override {
    router_ = &router;
    background_.emplace(env_.executor());
    background_->spawn(follow_policies());
    background_->spawn(sweep_periodically());
  }
  void stop() override {
    background_.reset();
    for (const auto& [id, query] : queries_) query->scope.reset();
    for (const auto& [id, indexer] : indexers_) indexer->stop();
  }

 private:
  struct OpenQuery {
    explicit OpenQuery(runtime::Executor& executor) : done(executor), scope(std::in_place, executor) {}
    u32 uid = 0;
    std::string directory;
    runtime::Instant polled;
    std::shared_ptr<Indexer> indexer;
    Result<ResultPage> head;  // without rows
    runtime::Event done;
    std::optional<runtime::Scope> scope;
  };

  static std::string query_name(u64 id) { return fmt::format("query-{}", id); }

  bool falls_to_us(VolumeId volume, bool only_up) const {
    const cluster::NodeView* const node = index_node(router_->map(), volume, only_up);
    return node != nullptr && node->id == options_.self;
  }

  Task<void> follow_policies() {
    for (;; co_await env_.executor().sleep(kPolicyInterval))
      runtime::report_outcome("index_assignment", co_await assign_indexers(VolumeId()));
  }

  // `queried` is taken over without delay. Returns whether it has index=on.
  Task<Result<bool>> assign_indexers(VolumeId queried) {
    const runtime::Mutex::Guard lock = co_await assigning_.lock();
    const meta::ListFeeds::Reply listed = co_await router_->call(ShardId{0}, meta::ListFeeds());
    std::set<VolumeId> indexed;
    for (const meta::Feed& feed : listed.feeds)
      if (feed.consumers.contains(meta::kIndexConsumer)) indexed.insert(feed.volume);
    std::vector<meta::Volume> volumes;
    if (!indexed.empty()) {
      co_await router_->refresh();
      volumes = (co_await router_->call(ShardId{0}, meta::ListVolumes())).whole();
    }
    std::map<VolumeId, runtime::Instant> ours;
    for (const meta::Volume& volume : volumes) {
      if (!indexed.contains(volume.id) || volume.state != meta::VolumeState::active) continue;
      const bool is_home = falls_to_us(volume.id, false);
      if (!is_home && !falls_to_us(volume.id, true)) continue;
      ours[volume.id] = ours_since_.try_emplace(volume.id, env_.now()).first->second;
      const bool is_due = is_home || volume.id == queried || env_.now() - ours[volume.id] >= kTakeoverDelay;
      if (is_due && !indexers_.contains(volume.id))
        indexers_[volume.id] =
            std::make_shared<Indexer>(feed::Source{env_, *router_, volume}, options_, merges_);
    }
    for (const auto& [volume, indexer] : indexers_)
      if (!ours.contains(volume)) indexer->stop();
    std::erase_if(indexers_, [&](const auto& each) { return !ours.contains(each.first); });
    ours_since_ = std::move(ours);
    runtime::report_outcome("index_cleanup", co_await remove_unused("volume-").result());
    co_return indexed.contains(queried);
  }

  Task<void> sweep_periodically() {
    for (;; co_await env_.executor().sleep(kAbandonedWhileRunning)) {
      std::erase_if(queries_, [this](const auto& each) {
        return env_.now() - each.second->polled >
               (each.second->done.is_set() ? kAbandonedResult : kAbandonedWhileRunning);
      });
      runtime::report_outcome("index_cleanup", co_await remove_unused("query-"));
    }
  }

  Task<Result<void>> remove_unused(std::string prefix) {
    Result<std::vector<std::string>> names = co_await env_.disk().list(options_.directory).result();
    if (!names && names.error().code == Errc::not_found) co_return Result<void>();  // nothing was indexed yet
    for (const std::string& name : co_await std::move(names)) {
      const bool is_ours =
          name.starts_with(prefix) && name.find_first_not_of("0123456789", prefix.size()) == name.npos;
      const bool in_use =
          std::ranges::any_of(ours_since_,
                              [&](const auto& each) { return index_name(each.first) == name; }) ||
          std::ranges::any_of(queries_, [&](const auto& each) { return query_name(each.first) == name; });
      if (is_ours && !in_use) co_await remove_tree(env_, options_.directory + "/" + name);
    }
    co_return Result<void>();
  }

  Task<Result<std::shared_ptr<Indexer>>> indexer_of(VolumeId volume) {
    if (!indexers_.contains(volume)) {
      const feed::Source source{env_, *router_, {.id = volume}};
      if (options_.index_on_demand) co_await set_indexed(source, true);
      if (!co_await assign_indexers(volume))
        co_return fail(Errc::not_configured,
                       "the volume has no index; `claudefs volume set VOLUME index=on` starts one");
    }
    if (!indexers_.contains(volume))
      co_return fail(Errc::unavailable, "the index is moving to another node; try again");
    co_return indexers_.at(volume);
  }

  Task<Result<ResultPage>> execute(OpenQuery* query, QueryRequest request) {
    query->indexer = co_await indexer_of(request.volume);
    if (request.query.fresh && request.query.kind == QueryKind::stale)
      co_await query->indexer->refresh_atimes();
    const Indexer::Version version = co_await query->indexer->version(request.query.fresh);
    const runtime::Semaphore::Permit permit = co_await running_.acquire();
    co_await make_private_directory(env_, query->directory);
    const Job job{query->indexer->directory(), *version.manifest, {}, request.query, request.caller};
    ResultPage head{
        .age_ms = static_cast<u64>(std::max<i64>(0, env_.wall_now().ns - version.as_of_ns) / 1'000'000)};
    head.columns = (co_await run_job(env_, query->directory, job, env_.now() + kQueryTimeout)).columns;
    co_return head;
  }

  Task<void> run_query(OpenQuery* query, QueryRequest request) {
    query->head = co_await execute(query, std::move(request));
    query->done.set();
  }

  // A reader such as `find | head` leaves its result behind, so idle results give way to new queries.
  Result<void> make_room(u32 uid) {
    const auto is_own = [uid](const auto& each) { return each.second->uid == uid; };
    const bool user_is_full =
        std::cmp_greater_equal(std::ranges::count_if(queries_, is_own), kMaxQueriesPerUser);
    if (!user_is_full && queries_.size() < kMaxQueries) return {};
    auto oldest = queries_.end();
    for (auto each = queries_.begin(); each != queries_.end(); ++each)
      if (each->second->done.is_set() && (!user_is_full || is_own(*each)) &&
          (oldest == queries_.end() || each->second->polled < oldest->second->polled))
        oldest = each;
    if (oldest == queries_.end())
      return fail(Errc::overloaded, "too many queries are running; try again later");
    queries_.erase(oldest);
    return {};
  }

  Result<u64> open_query(const QueryRequest& request) {
    TRY(make_room(request.caller.uid));
    u64 id = 0;
    env_.random().fill_secret(std::as_writable_bytes(std::span(&id, 1)));
    OpenQuery& query = *(queries_[id] = std::make_shared<OpenQuery>(env_.executor()));
    query.uid = request.caller.uid;
    query.directory = options_.directory + "/" + query_name(id);
    query.scope->spawn(run_query(&query, request));
    return id;
  }

  Task<Result<ResultPage>> read_page(const OpenQuery* query, Position position) {
    ResultPage page = co_await query->head;
    const auto file = co_await env_.disk().open(query->directory + kResultRows, runtime::OpenMode::read_only);
    page.rows.resize(kPageBytes);
    page.rows.resize(co_await file->read_at(position.offset, std::as_writable_bytes(std::span(page.rows))));
    page.end = page.rows.size() < kPageBytes;
    page.rows.resize(page.rows.rfind('\n') + 1);
    if (page.rows.empty() && !page.end)
      co_return fail(Errc::too_big, "a row of the result exceeds 1 MiB; select less");
    page.next = {options_.self, position.job, position.offset + page.rows.size()};
    co_return page;
  }

  Task<Result<net::TypedReply<ResultPage>>> answer(QueryRequest request,
                                                   std::shared_ptr<const net::Subject> from) {
    if (!background_)
      co_return fail(Errc::unavailable, "the index's node is starting or stopping; try again");
    co_await apply_rights(*from, request);
    Position& position = request.position;
    if (position.job == 0) position.job = co_await open_query(request);
    const auto found = queries_.find(position.job);
    if (found == queries_.end() || found->second->uid != request.caller.uid)
      co_return fail(Errc::not_found, "the query's result has expired; run it again");
    const std::shared_ptr<OpenQuery> query = found->second;
    query->polled = env_.now();
    if (!co_await query->done.wait_until(env_.now() + 1s))
      co_return net::TypedReply<ResultPage>{
          {.next = position, .scanned = query->indexer ? query->indexer->scanned() : 0}};
    Result<ResultPage> page = co_await read_page(query.get(), position).result();
    if (!page || page->end) {
      queries_.erase(position.job);
      co_await remove_tree(env_, query->directory);
    }
    if (!page) co_return fail(page.error());
    co_return net::TypedReply<ResultPage>{std::move(*page)};
  }

  runtime::Env& env_;
  const ServiceOptions options_;
  cluster::Router* router_ = nullptr;
  runtime::Mutex assigning_{env_.executor()};
  runtime::Semaphore merges_{env_.executor(), 1}, running_{env_.executor(), kRunningQueries};
  std::map<VolumeId, runtime::Instant> ours_since_;
  std::map<VolumeId, std::shared_ptr<Indexer>> indexers_;
  std::map<u64, std::shared_ptr<OpenQuery>> queries_;
  std::optional<runtime::Scope> background_;
};

}  // namespace

std::unique_ptr<Service> Service::create(runtime::Env& env, ServiceOptions options) {
  return std::make_unique<NodeService>(env, std::move(options));
}

}  // namespace claudefs::search

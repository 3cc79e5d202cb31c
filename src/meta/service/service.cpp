#include "meta/service/service.h"
#include "meta/fragment_attributes.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/commands.h"
#include "meta/detail/execution.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/restoring.h"
#include "meta/detail/unknown.h"
#include "meta/detail/volumes.h"
#include "meta/extent_places.h"
#include "meta/feed.h"
#include "meta/hlc.h"
#include "meta/node_usage.h"
#include "meta/operations.h"
#include "meta/replica/tracker.h"
#include "meta/service/client_guard.h"
#include "meta/service/namespace_service.h"
#include "meta/service/quota_service.h"
#include "meta/service/refused_mount.h"
#include "meta/session_volume.h"
#include "meta/steps.h"
#include "runtime/backoff.h"
#include "runtime/trace.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kBusyPatience = 1s;  // how long a request waits for a transaction to end
constexpr runtime::Duration kCheckpointEvery = 10s;
constexpr runtime::Duration kFirstPause = 2ms;
constexpr u64 kMaxClientLeadMs = 2000;  // so that no client can set the shards' clocks
constexpr int kQuotaAttempts = 4;       // others may take the quota that was asked for

cluster::ShardReply reply_of(Result<Buffer> result) {
  if (result) return {Errc::ok, {}, {}, std::move(*result)};
  return {result.error().code, std::move(result.error().text), {}, {}};
}

std::vector<InodeId> sorted(std::vector<InodeId> inodes) {
  std::ranges::sort(inodes);
  return inodes;
}

Result<Buffer> result_of(cluster::ShardReply reply) {
  if (reply.code != Errc::ok) return fail(reply.code, std::move(reply.text));
  return std::move(reply.body);
}

Result<Buffer> with_file_changes(FollowedFiles& followed, ShardMachine& machine, const Buffer& request,
                                 Buffer attributes) {
  TRY_ASSIGN(const with_changes::GetAttributes op, wire::decode<with_changes::GetAttributes>(request));
  if (!op.since) return attributes;
  TRY_ASSIGN(FileChangesReply reply, wire::decode<FileChangesReply>(attributes));
  reply.changes = followed.follow(machine, reply.inode, *op.since);
  return wire::encode(reply);
}

}  // namespace

// A request under way. A copy of it that arrives meanwhile gets the same answer.
struct Service::InFlight {
  explicit InFlight(runtime::Executor& executor) : done(executor) {}
  runtime::Event done;
  Term admitted{};  // the term in which leases were recalled for it
  cluster::ShardReply reply{Errc::unavailable, "the first copy of this request was given up", {}, {}};
};
class Service::InFlightGuard {
 public:
  InFlightGuard(Service& service, InFlightKey key) : service_(service), key_(key) {
    entry = service_.in_flight_.emplace(key, std::make_shared<InFlight>(service.parts_.env.executor()))
                .first->second;
  }
  InFlightGuard(const InFlightGuard&) = delete;
  InFlightGuard& operator=(const InFlightGuard&) = delete;
  ~InFlightGuard() {
    entry->done.set();
    service_.in_flight_.erase(key_);
  }
  std::shared_ptr<InFlight> entry;

 private:
  Service& service_;
  InFlightKey key_;
};

std::unique_ptr<ShardService> ShardService::create(Parts parts, u16 shard_count) {
  return std::make_unique<Service>(parts, shard_count);
}

Service::Service(Parts parts, u16 shard_count)
    : parts_(parts),
      shard_count_(shard_count),
      leases_(*this, parts.raft, parts.methods),
      scope_(parts.env.executor()) {
  const auto answer = [](Service* self, net::Request asked) -> runtime::Task<Result<net::Reply>> {
    cluster::ShardRequest message = co_await wire::decode<cluster::ShardRequest>(asked.body);
    Result<void> allowed = self->leases_.check_owner(*asked.from, message.id.session);
    if (allowed) allowed = check_rights(*asked.from, self->parts_.table, message);
    if (!allowed)
      allowed.error().text += explain_refused_mount(*asked.from, message, self->machine(ShardId{0}));
    if (message.seen_hlc != 0 && !asked.from->knows_secret())
      message.seen_hlc =
          std::min(message.seen_hlc, hlc_after(hlc_of(self->env().wall_now()), kMaxClientLeadMs).value);
    self->parts_.router.observe_hlc(message.seen_hlc);
    const ShardId shard = message.shard;
    const u16 kind = message.kind;
    const SessionId session = message.id.session;
    cluster::ShardReply reply;
    if (allowed)
      reply = co_await self->execute(std::move(message));
    else
      reply = reply_of(fail(allowed.error()));
    if (!reply.grants.leases.empty()) self->leases_.note_granted_over(session, asked.channel);
    hide_other_volumes(*asked.from, kind, reply);
    reply.hlc = self->feed_clock(shard).value;
    co_return net::Reply{wire::encode(reply), {}};
  };
  parts_.methods.add(
      cluster::ShardRequest::kMethod,
      [this, answer](net::Request request) { return answer(this, std::move(request)); },
      net::Subject::Kind::client);
  serve_node_usage(*this, parts_.methods);
}

Result<void> Service::add_shard(ShardId shard, std::vector<NodeId> members) {
  owner_.check();
  TRY_ASSIGN(auto machine, ShardMachine::open(parts_.kv, parts_.table, shard, shard_count_));
  machine->use_workers(workers_);
  machine->set_extent_listener([this](InodeId file) { extent_answers_.forget(file); });
  auto hosted = std::make_unique<HostedShard>(shard, std::move(machine), parts_.env.executor());
  HostedShard* at = hosted.get();
  at->machine->set_leadership_listener([this, at](bool leader, Term term) {
    if (leader)
      leases_.begin_leading(at->id, term);
    else
      leases_.end_leading(at->id);
    const Term leading = leader ? term : Term{};
    if (std::exchange(at->leading, leading) != leading) ++at->role;
    at->role_changed.notify_all();
    if (leadership_listener_) leadership_listener_();
  });
  at->machine->set_restore_listener([at] {
    if (!CFS_MUTANT(meta_tasks_outlive_restore)) ++at->role;
    at->role_changed.notify_all();
  });
  at->machine->set_outbox_listener([at](bool soon) {
    at->outbox_dirty = true;
    at->outbox_urgent |= soon;
    at->outbox_grew.notify_all();
  });
  shards_[shard] = std::move(hosted);
  if (started_) scope_.spawn(supervise(at));
  return parts_.raft.add_group(shard, std::move(members), *at->machine);
}

void Service::start() {
  started_ = true;
  for (auto& [id, shard] : shards_) scope_.spawn(supervise(shard.get()));
  scope_.spawn(checkpoint_now_and_then());
  leases_.start();
}

// Runs the leader's tasks exactly as long as this node leads the shard, but not during a restore: that
// replaces the rows from which they have decided. They are destroyed here, never from inside one of them.
runtime::Task<void> Service::supervise(HostedShard* shard) {
  for (u64 role = 0;;) {
    while (shard->role == role) co_await shard->role_changed.wait();
    role = shard->role;
    shard->tasks.reset();
    if (shard->leading == Term{} || shard->machine->is_restoring()) continue;
    shard->tasks = std::make_unique<runtime::Scope>(parts_.env.executor());
    shard->tasks->spawn(pump_outbox(*this, *shard));
    for (LeaderTask& task : leader_tasks_) shard->tasks->spawn(task(shard->id, shard->leading));
  }
}

ShardMachine* Service::machine(ShardId shard) {
  owner_.check();
  const auto at = shards_.find(shard);
  return at == shards_.end() ? nullptr : at->second->machine.get();
}

Hlc Service::feed_clock(ShardId shard) {
  const ShardMachine* const found = machine(shard);
  return found != nullptr && found->may_have_feed() ? found->last_hlc() : Hlc{};
}

bool Service::leads(ShardId shard) const {
  owner_.check();
  return shards_.contains(shard) && parts_.raft.leads(shard);
}

std::vector<NodeId> Service::lagging(ShardId shard) const {
  raft::GroupStatus status = parts_.raft.status(shard);
  std::erase_if(status.lagging, [&](NodeId node) { return std::ranges::count(status.voters, node) == 0; });
  return std::move(status.lagging);
}

std::vector<ShardId> Service::led() const {
  std::vector<ShardId> out;
  for (const auto& [id, shard] : shards_)
    if (leads(id)) out.push_back(id);
  return out;
}

cluster::ShardReply Service::not_leader(ShardId shard) const {
  cluster::ShardReply reply{Errc::not_leader, fmt::format("this node does not lead shard {}", shard), {}, {}};
  if (shards_.contains(shard)) reply.leader_hint = parts_.raft.status(shard).leader_hint.value_or(NodeId{});
  return reply;
}

runtime::Task<cluster::ShardReply> Service::execute(cluster::ShardRequest request) {
  const runtime::Span span(runtime::is_traced() ? parts_.table.name_of(request.kind) : "");
  if (span) span->detail = fmt::format("shard {}", request.shard);
  const bool stale_query = CFS_MUTANT(meta_any_replica_answers) && shards_.contains(request.shard) &&
                           parts_.table.find_query(request.kind) != nullptr;
  if (stale_query) co_return reply_of(shards_.at(request.shard)->machine->query(request.kind, request.body));
  if (!leads(request.shard)) co_return not_leader(request.shard);
  if (request.kind == LimitGrowth::kKind) co_return reply_of(limit_growth(request));
  if (request.id.sequence == 0) co_return co_await retry_while_busy(std::move(request));
  ShardMachine& machine = *shards_.at(request.shard)->machine;
  std::optional<Outcome> before;
  const auto recall = [&] { before = machine.recorded(request.id); };
  if (!machine.try_cached(std::ref(recall))) {
    co_await warm(request, parts_.table.decode(request.kind, request.body).value_or(nullptr));
    if (!leads(request.shard)) co_return not_leader(request.shard);
    recall();
  }
  if (before) {
    CFS_PROBE(meta_retry_answered, "a request that was executed before is answered from memory");
    co_return cluster::ShardReply{before->code, std::move(before->text), {}, std::move(before->body)};
  }
  const InFlightKey key{request.shard, request.id.session, request.id.sequence};
  if (const auto at = in_flight_.find(key); at != in_flight_.end()) {
    CFS_PROBE(meta_retry_joined, "a request that is under way is sent again");
    const std::shared_ptr<InFlight> first = at->second;
    co_await first->done.wait();
    co_return first->reply;
  }
  InFlightGuard guard(*this, key);
  guard.entry->reply = co_await retry_while_busy(std::move(request));
  co_return guard.entry->reply;
}

runtime::Task<cluster::ShardReply> Service::retry_while_busy(cluster::ShardRequest request) {
  const Result<DecodedPtr> decoded = parts_.table.decode(request.kind, request.body);
  if (!decoded) {
    // Perhaps it holds a part that only a later release knows.
    const bool is_command = parts_.table.find_command(request.kind) != nullptr;
    const Result<void> known =
        is_command ? check_known(parts_.table, request.kind, request.body) : Result<void>();
    co_return reply_of(fail(known ? decoded.error() : known.error()));
  }
  if (const runtime::Duration delay = growth_delay(request); delay > 0ns)
    co_await parts_.env.executor().sleep(delay);
  const runtime::Instant give_up = parts_.env.now() + kBusyPatience;
  runtime::Backoff backoff(kFirstPause, 50ms);
  const ShardId shard = request.shard;
  HostedShard& hosted = *shards_.at(shard);
  if (hosted.machine->may_have_feed())
    if (const Result<void> writable =
            replica::check_writable(hosted.machine->reader(), parts_.table, request);
        !writable)
      co_return reply_of(fail(writable.error()));
  for (;;) {
    cluster::LeaseGrants grants;
    const u64 deliveries = hosted.deliveries;
    Result<Buffer> result = co_await attempt(request, *decoded, &grants).result();
    if (result && request.kind == Deliver::kKind) {
      ++hosted.deliveries;
      hosted.delivered.notify_all();
    }
    if (!result && result.error().code == Errc::not_leader) co_return not_leader(shard);
    if (result || result.error().code != Errc::busy) {
      cluster::ShardReply reply = reply_of(std::move(result));
      reply.grants = std::move(grants);
      if (reply.code == Errc::stale && is_deleted(hosted.machine->reader(), volume_of(request.id.session)))
        reply.text = kVolumeDeletedText;
      co_return reply;
    }
    if (parts_.env.now() >= give_up)
      co_return cluster::ShardReply{Errc::unavailable, std::move(result.error().text), {}, {}};
    const runtime::Duration pause = backoff.next();
    const runtime::Instant again =
        parts_.env.now() + pause + runtime::Duration(parts_.env.random().between(0, 2'000'000));
    // Mostly a client meets the locks of its own last request, whose commit is on its way. Requests that are
    // refused again get in each other's way, and pauses by chance part them.
    if (pause != kFirstPause)
      co_await parts_.env.executor().sleep_until(again);
    else if (deliveries == hosted.deliveries)
      co_await hosted.delivered.wait_until(again);
  }
}

// Reads on a worker what the leader will read for the request.
runtime::Task<void> Service::warm(const cluster::ShardRequest& request, DecodedPtr decoded) {
  const OperationTable::Query* const found = parts_.table.find_query(request.kind);
  return shards_.at(request.shard)
      ->machine->warm(
          [request, decoded = std::move(decoded),
           query = found != nullptr ? *found : OperationTable::Query()](const ReadContext& state) {
            if (request.id.sequence != 0) (void)recorded_outcome(state, request.id);
            (void)history::StubFiller::needed_by(state, request, decoded.get());
            if (decoded == nullptr) {
              if (query && !state.get(restoring_key())) (void)query(state, request.body);
              return;
            }
            const Claims claims = decoded->claims(state);
            for (const InodeId inode : claims.named) (void)state.get(inode_key(inode));
            (void)check_volume(state, request.id.session, claims.named);
            (void)check_unlocked(state, claims.named);
            if (query) (void)decoded->read(state, [](InodeId) { return true; });
          });
}

runtime::Task<Result<Buffer>> Service::warm_and_attempt(cluster::ShardRequest request, DecodedPtr decoded,
                                                        cluster::LeaseGrants* grants) {
  co_await warm(request, decoded);
  co_return co_await attempt(std::move(request), std::move(decoded), grants, true).result();
}

runtime::Task<Result<Buffer>> Service::attempt(cluster::ShardRequest request, DecodedPtr decoded,
                                               cluster::LeaseGrants* grants, bool is_warm) {
  ShardMachine& machine = *shards_.at(request.shard)->machine;
  const bool is_for_leases = LeaseKeeper::serves(request.kind);
  const bool is_query = parts_.table.find_query(request.kind) != nullptr;
  std::vector<InodeId> stubs;
  Claims claims;
  const auto look = [&] {
    stubs = history::StubFiller::needed_by(machine.reader(), request, decoded.get());
    if (stubs.empty() && !is_for_leases && !is_query && decoded != nullptr)
      claims = decoded->claims(machine.reader());
  };
  if (is_warm)
    look();
  else if (!machine.try_cached(std::ref(look)))
    return warm_and_attempt(std::move(request), std::move(decoded), grants);
  if (!stubs.empty())
    return fill_and_attempt(std::move(stubs), std::move(request), std::move(decoded), grants);
  if (is_for_leases) return leases_.serve(std::move(request), grants);
  if (request.kind == TestLock::kKind && is_query) return test_lock(std::move(request), std::move(decoded));
  if (request.kind == GetExtents::kKind && is_query)
    return get_extents(std::move(request), std::move(decoded), grants);
  if (is_query) return query(std::move(request), std::move(decoded), grants);
  if (!claims.covered) return run(request, decoded);  // about no inode, or only a later release knows it
  return run_under_leases(std::move(request), std::move(decoded), std::move(claims), grants);
}

runtime::Task<Result<Buffer>> Service::fill_and_attempt(std::vector<InodeId> stubs,
                                                        cluster::ShardRequest request, DecodedPtr decoded,
                                                        cluster::LeaseGrants* grants) {
  co_await namespace_->stubs().fill(std::move(stubs));
  co_return co_await attempt(std::move(request), std::move(decoded), grants).result();
}

runtime::Task<Result<Buffer>> Service::test_lock(cluster::ShardRequest request, DecodedPtr decoded) {
  constexpr runtime::Duration kClosesAwaited = 500ms;  // twice, within a router's limit for one attempt
  const TestLock op = co_await wire::decode<TestLock>(request.body);
  for (std::set<SessionId> asked{request.id.session};;) {
    const Buffer tested = co_await query(request, decoded, nullptr);
    SetLockReply reply = co_await wire::decode<SetLockReply>(tested);
    // Without a session, a client asks whether it can grant locks by itself. It would overtake the waiters.
    const bool is_for_delegation = op.lock.session == SessionId{};
    if (is_for_delegation && leases_.has_lock_waiters(request.shard, op.inode) &&
        !CFS_MUTANT(lock_queue_passed_by_delegation))
      reply.in_the_way.emplace_back();
    if (is_for_delegation ||
        !co_await leases_.finish_closes(request.shard, op.inode, reply.in_the_way, &asked, kClosesAwaited))
      co_return wire::encode(reply);
  }
}

runtime::Task<Result<Buffer>> Service::get_extents(cluster::ShardRequest request, DecodedPtr decoded,
                                                   cluster::LeaseGrants* grants) {
  const with_places::GetExtents op = co_await wire::decode<with_places::GetExtents>(request.body);
  const ShardId shard = request.shard;
  LocateSegments named;
  const auto read = [&](const ReadContext& state) -> DecodedRequest::Answer {
    Result<ExtentAnswers::Answer> answer = extent_answers_.read(state, op);
    if (!answer) return {fail(std::move(answer.error())), {}};
    named.segments = std::move(answer->segments);
    return {std::move(answer->reply), {op.inode}};
  };
  const Buffer reply = co_await query(std::move(request), std::move(decoded), grants, std::ref(read));
  const auto locate = procedures_.find(LocateSegments::kKind);
  if (!op.wants_places || named.segments.empty() || locate == procedures_.end()) co_return reply;
  // A recall may overtake the grants meanwhile, as it may in the network.
  const Result<Buffer> places = co_await locate->second(shard, {}, wire::encode(named)).result();
  co_return places ? append_places(reply, *places) : reply;
}

// Waits until holders of write leases have flushed what the query shows, and grants leases with the answer.
runtime::Task<Result<Buffer>> Service::query(cluster::ShardRequest request, DecodedPtr decoded,
                                             cluster::LeaseGrants* grants,
                                             std::function<DecodedRequest::Answer(const ReadContext&)> read) {
  // After the barrier, all is applied that was acknowledged before the request came. So the answer is right
  // even if this node stops leading meanwhile.
  if (!CFS_MUTANT(meta_query_without_barrier)) co_await parts_.raft.read_barrier(request.shard);
  ShardMachine& machine = *shards_.at(request.shard)->machine;
  bool may_recall_idle = request.kind == ReadDirectory::kKind;
  for (bool is_cold = false, is_warm = false;;) {
    if (is_cold) {
      co_await warm(request, decoded);
      is_cold = false;
      is_warm = true;
    }
    const auto try_reads = [&](const auto& reads) {
      if (is_warm)
        reads();
      else
        is_cold = !machine.try_cached(std::ref(reads));
      return !is_cold;
    };
    Claims claims;
    SessionId session{};
    std::optional<Result<Buffer>> early;  // an answer that needs no leases
    if (!try_reads([&] {
          if (decoded == nullptr) return void(early = machine.query(request.kind, request.body));
          claims = decoded->claims(machine.reader());
          session = claims.session != SessionId{} ? claims.session : request.id.session;
          if (!claims.covered || session == SessionId{})
            early = decoded->read(machine.reader(), [](InodeId) { return true; }).reply;
          else if (Result<void> allowed = check_volume(machine.reader(), session, claims.named); !allowed)
            early = fail(std::move(allowed.error()));
        }))
      continue;
    if (early) co_return std::move(*early);
    const LeaseKeeper::Guard guard = co_await leases_.admit(request.shard, session, claims);
    co_await leases_.check_not_fenced(*guard.led(), request.id.session);
    // From here to the grant no other task runs.
    std::optional<DecodedRequest::Answer> found;
    std::vector<InodeId> hidden;
    try_reads([&] {
      if (!leases_.free_for(*guard.led(), session, decoded->claims(machine.reader()))) return;
      // The inode may have been created during the wait.
      if (Result<void> allowed = check_volume(machine.reader(), session, claims.named); !allowed)
        return void(early = fail(std::move(allowed.error())));
      if (read) return void(found = read(machine.reader()));
      found = decoded->read(machine.reader(), [&](InodeId inode) {
        const bool may_show = leases_.may_show(*guard.led(), session, inode);
        if (!may_show) hidden.push_back(inode);
        return may_show;
      });
    });
    if (early) co_return std::move(*early);
    if (!found) continue;
    if (!hidden.empty() && std::exchange(may_recall_idle, false)) {
      co_await leases_.recall_idle(guard.led(), session, std::move(hidden), true);
      continue;
    }
    DecodedRequest::Answer& answer = *found;
    if (answer.reply || answer.reply.error().code == Errc::not_found)
      leases_.grant(*guard.led(), session, answer.shown, 0, grants);
    if (request.kind == GetAttributes::kKind && answer.reply &&
        (guard.led()->changing_entries.contains(claims.named.front()) ||
         CFS_MUTANT(sharing_estimates_when_idle)))
      co_return wire::encode(FragmentAttributesReply{co_await wire::decode<InodeReply>(*answer.reply), true});
    if (request.kind == GetAttributes::kKind && answer.reply)
      co_return with_file_changes(guard.led()->followed, machine, request.body, std::move(*answer.reply));
    if (request.kind == FindFiles::kKind && answer.reply)
      count_found_files(session, request.body, *answer.reply);
    co_return std::move(answer.reply);
  }
}

runtime::Task<Result<Buffer>> Service::run(const cluster::ShardRequest& request, const DecodedPtr& decoded) {
  if (std::optional<Error> why = space_refusal(request))
    return refuse_unless_exempt(request, decoded, std::move(*why));
  return dispatch(request, decoded);
}

// Runs the request's procedure or, if it has none, proposes the command.
runtime::Task<Result<Buffer>> Service::dispatch(const cluster::ShardRequest& request,
                                                const DecodedPtr& decoded) {
  if (decoded != nullptr && decoded->has_procedure() && namespace_ != nullptr)
    return decoded->run_procedure(*namespace_, request.shard, request.id, request.body);
  if (const auto procedure = procedures_.find(request.kind); procedure != procedures_.end())
    return procedure->second(request.shard, request.id, request.body);
  return propose(request.shard, request.kind, request.id, request.body);
}

// Recalls the leases of all other sessions on the inodes that the request changes, then runs it.
runtime::Task<Result<Buffer>> Service::run_under_leases(cluster::ShardRequest request, DecodedPtr decoded,
                                                        Claims claims, cluster::LeaseGrants* grants) {
  ShardMachine& machine = *shards_.at(request.shard)->machine;
  Result<void> allowed;
  const auto check = [&] { allowed = check_volume(machine.reader(), request.id.session, claims.named); };
  if (!machine.try_cached(std::ref(check))) {
    co_await warm(request, decoded);
    check();
  }
  co_await std::move(allowed);
  const SessionId session = claims.session != SessionId{} ? claims.session : request.id.session;
  Buffer commit = request.kind == CommitWrite::kKind ? request.body : Buffer();
  LeaseKeeper::Guard guard = co_await leases_.admit(request.shard, session, claims, std::move(commit));
  // Who gave a directory back has told the shard what is in it, and may hold some of that still.
  for (;;) {
    Claims now = decoded->claims(machine.reader());
    if (now.changes == claims.changes || std::ranges::includes(sorted(claims.changes), sorted(now.changes)))
      break;
    claims = std::move(now);
    guard = co_await leases_.admit(request.shard, session, claims);
  }
  co_await check_volume(machine.reader(), request.id.session, claims.named);  // they may be new
  // Steps that are decided and have not come yet may put other inodes behind the names, or make the inodes.
  const bool is_of_transaction = request.kind == Prepare::kKind || request.kind == PrepareSteps::kKind;
  if (!is_of_transaction) co_await check_unlocked(machine.reader(), claims.named);
  const auto in_flight = in_flight_.find({request.shard, request.id.session, request.id.sequence});
  if (in_flight != in_flight_.end()) in_flight->second->admitted = guard.led()->term;
  Result<Buffer> result = co_await run(request, decoded).result();
  if (!result) co_return result;
  if (guard.led()->growth.is_full(parts_.env.now()) && growth_of(request.kind, request.body) != 0)
    leases_.end_buffering(guard.led(), session, claims.changes);
  leases_.note_changes(*guard.led(), session, claims);
  if (request.kind == CommitWrite::kKind && guard.led()->followed.contains(claims.named.front()))
    guard.led()->followed.note_commit(co_await wire::decode<CommitWrite>(request.body),
                                      (co_await wire::decode<InodeReply>(*result)).inode);
  if (change_listener_) change_listener_(request.shard, claims.changes, true);
  const DecodedRequest::Effect effect = decoded->effect_of(*result);
  for (const InodeId inode : effect.unlocked) leases_.lock_released(*guard.led(), inode);
  // Meanwhile another request may have put another inode behind the name: recall the leases on that one too.
  Claims more;
  for (const InodeId inode : effect.changed)
    if (inode.shard() == request.shard && std::ranges::find(claims.changes, inode) == claims.changes.end())
      more.changes.push_back(inode);
  if (!more.changes.empty()) (void)co_await leases_.admit(request.shard, session, std::move(more)).result();
  if (is_of_transaction)
    leases_.grant_made(*guard.led(), session, effect.shown);
  else
    leases_.grant(*guard.led(), session, effect.shown, effect.made, grants);
  co_return result;
}

runtime::Task<Result<Buffer>> Service::propose(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) {
  owner_.check();
  const auto at = shards_.find(shard);
  if (at == shards_.end()) co_return fail(Errc::not_leader, fmt::format("shard {} is not here", shard));
  const ShardMachine& machine = *at->second->machine;
  co_await check_known(parts_.table, kind, body);
  for (int attempt = 1;; ++attempt) {
    // If this node has lost the lead and leads again, others may have been granted leases in between.
    const auto in_flight = in_flight_.find({shard, id.session, id.sequence});
    if (in_flight != in_flight_.end() && in_flight->second->admitted != Term{} &&
        in_flight->second->admitted != at->second->leading)
      co_return fail(Errc::not_leader, fmt::format("shard {} has another leader", shard));
    Hlc cause = std::max(machine.last_hlc(), seen_hlc());
    if (CFS_MUTANT(feed_ignores_causes) && kind != TrimFeed::kKind) cause = machine.last_hlc();
    const Hlc stamp = std::max(hlc_of(parts_.env.wall_now()), Hlc{cause.value + 1});
    const ProposedCommand entry{{kind, stamp, id, body}, true};
    const Buffer reply = co_await parts_.raft.propose(shard, wire::encode(entry));
    leases_.note_applied(shard);
    Outcome outcome = co_await wire::decode<Outcome>(reply);
    if (outcome.code == Errc::ok) co_return std::move(outcome.body);
    if (outcome.code != Errc::quota_exceeded) co_return fail(outcome.code, std::move(outcome.text));
    if (attempt == kQuotaAttempts) co_return fail(Errc::busy, "others use what is granted of a quota");
    QuotaNeeds needs = co_await wire::decode<QuotaNeeds>(outcome.body);
    co_await obtain_quota(*this, shard, std::move(needs));
  }
}

runtime::Task<Result<Buffer>> Service::call(ShardId shard, u16 kind, Buffer body) {
  if (leads(shard)) {
    cluster::ShardRequest request;
    request.shard = shard;
    request.kind = kind;
    request.body = body;
    cluster::ShardReply reply = co_await execute(std::move(request));
    parts_.router.observe_hlc(feed_clock(shard).value);
    if (reply.code != Errc::not_leader) co_return result_of(std::move(reply));
  }
  co_return co_await parts_.router.call_raw(shard, kind, {}, std::move(body)).result();
}

runtime::Task<Result<void>> Service::checkpoint() {
  std::vector<std::pair<ShardMachine*, LogIndex>> reached;
  for (auto& [id, shard] : shards_)
    if (shard->machine->applied() != shard->machine->durable())
      reached.emplace_back(shard->machine.get(), shard->machine->applied());
  if (reached.empty()) co_return Result<void>();
  co_await parts_.kv.flush();
  for (const auto& [machine, index] : reached) machine->note_durable(index);
  co_return Result<void>();
}

runtime::Task<void> Service::checkpoint_now_and_then() {
  for (;;) {
    // At the same time on all reactors, so that they share a flush.
    const runtime::Duration passed = runtime::Duration(parts_.env.now().ns) % kCheckpointEvery;
    co_await parts_.env.executor().sleep(kCheckpointEvery - passed);
    const Result<void> done = co_await checkpoint().result();
    if (done) continue;
    log::error("meta", "the metadata store did not flush", {log::kv("error", done.error().to_string())});
    if (done.error().code == Errc::no_space) continue;
    // The other replicas must keep what this node cannot. They take the lead at once, and this node's log
    // needs no more room.
    co_return parts_.raft.disk_failed(done.error());
  }
}

runtime::Task<void> Service::stop() {
  scope_.stop_accepting();
  for (auto& [id, shard] : shards_) {
    shard->machine->set_leadership_listener({});
    shard->machine->set_restore_listener({});
    shard->machine->set_outbox_listener({});
    shard->tasks.reset();
  }
  const Result<void> done = co_await checkpoint().result();
  if (!done)
    log::error("meta", "the metadata store did not flush", {log::kv("error", done.error().to_string())});
}

}  // namespace claudefs::meta

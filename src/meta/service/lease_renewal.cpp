// Answers keep-alives, and tells the node's SessionBoard which answers it may repeat.
#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/volumes.h"
#include "meta/level.h"
#include "meta/nodes.h"
#include "meta/service/service.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
namespace {

void add_keep_alive_part(RoutedKeepAliveReply& all, const RoutedKeepAliveReply& part) {
  all.shards.insert(all.shards.end(), part.shards.begin(), part.shards.end());
  all.led.insert(all.led.end(), part.led.begin(), part.led.end());
  all.fenced |= part.fenced;
  all.monitors_session |= part.monitors_session;
  all.level = std::max(all.level, part.level);
}

LeaseKeeper& leases_of(ShardService& service) { return dynamic_cast<Service&>(service).leases(); }

}  // namespace

void answer_keep_alives_for_all(ShardService& main, AskReactor ask) {
  const unsigned reactors = runtime::reactors_of(main.env()).count();
  if (net::spreads_partitions(reactors))
    leases_of(main).share(std::make_shared<SessionBoard>(main.shard_count(), reactors), std::move(ask));
}

void share_sessions(ShardService& further, ShardService& main) {
  const runtime::Reactors& reactors = runtime::reactors_of(further.env());
  if (net::runs_partitions(reactors.own_index(), reactors.count()))
    leases_of(further).share(leases_of(main).board(), {});
}

void want_keep_alives(ShardService& service) { leases_of(service).want_keep_alives(); }

bool has_fenced(const ShardMachine& shard, SessionId session) {
  return shard.reader().load<SessionRecord>(session_key(session)).value_or(SessionRecord{}).fenced;
}

void LeaseKeeper::share(std::shared_ptr<SessionBoard> board, AskReactor ask) {
  board_ = std::move(board);
  ask_ = std::move(ask);
  reactor_ = runtime::reactors_of(env_).own_index();
}

void LeaseKeeper::want_keep_alives() {
  if (is_on_board()) board_->introduce_again(reactor_);
}

LeaseKeeper::Withheld::Withheld(LeaseKeeper& keeper, LedPtr led, SessionId session)
    : led_(std::move(led)), session_(session) {
  if (led_ == nullptr) return;
  ++led_->withheld[session_];
  keeper.withdraw(*led_, session_);
}

LeaseKeeper::Withheld::~Withheld() {
  if (led_ != nullptr && --led_->withheld[session_] == 0) led_->withheld.erase(session_);
}

void LeaseKeeper::withdraw(const LedShard& led, SessionId session) {
  if (is_on_board() && !led.over && !CFS_MUTANT(meta_board_keeps_standing))
    board_->withdraw(led.shard, session);
}

void LeaseKeeper::vouch(LedShard& led, SessionId session, Standing standing) {
  if (!is_on_board() || led.over) return;
  if (standing == Standing::absent || standing == Standing::renewable) describe(led);
  board_->vouch(led.shard, session, standing);
}

void LeaseKeeper::describe(LedShard& led) {
  const ReadContext& state = service_.machine(led.shard)->reader();
  const std::pair now{state.load<LimitedRecord>(limited_key()).value_or(LimitedRecord{}).changed,
                      level_of(state)};
  if (std::exchange(led.described, now) != now) board_->describe(led.shard, now.first, now.second);
}

void LeaseKeeper::note_applied(ShardId shard) {
  if (!is_on_board() || CFS_MUTANT(meta_board_keeps_old_limits)) return;
  if (const LedPtr at = led(shard); at != nullptr && at->described) describe(*at);
}

runtime::Task<Result<net::Reply>> LeaseKeeper::keep_alive(net::Request request) {
  KeepAlive message = co_await wire::decode<KeepAlive>(request.body);
  const SessionId session = message.session;
  co_await check_owner(*request.from, session);
  const bool is_news = note_heard(message, request);
  for (const KeepAlive::Release& release : message.released)
    if (const LedPtr led = this->led(release.inode.shard()); led != nullptr && led->term == release.term)
      led->table.release(release.inode, session, release.sequence);
  SessionBoard::Answer answer;
  if (ask_) answer = board_->answer(message, is_news, env_.now());
  RoutedKeepAliveReply& reply = answer.reply;
  if (answer.to_ask.none() || CFS_MUTANT(node_answers_without_partitions)) {
    add_keep_alive_part(reply, co_await renew_here(session));
  } else {
    std::vector<runtime::Task<Result<RoutedKeepAliveReply>>> calls;
    calls.push_back(renew_here(session));
    for (unsigned reactor = 1; reactor < answer.to_ask.size(); ++reactor)
      if (answer.to_ask.test(reactor)) calls.push_back(renew_at(reactor, session, request));
    auto parts = co_await runtime::join_all(env_.executor(), std::move(calls));
    for (Result<RoutedKeepAliveReply>& part : parts) add_keep_alive_part(reply, co_await std::move(part));
  }
  std::ranges::sort(reply.shards, {}, &KeepAliveReply::Shard::shard);
  std::ranges::sort(reply.led);
  // Any replica of shard 0 can answer this. The client acts on the first node that says so.
  const ShardMachine* records = service_.machine(ShardId{0});
  if (records != nullptr && records->applied() != LogIndex{}) {
    reply.volume_deleted = is_deleted(records->reader(), volume_of(session));
    reply.volume_version = load_volume(records->reader(), volume_of(session)).value_or(Volume{}).version;
    // The map of a large cluster takes longer to decode than the rest of a keep-alive.
    if (std::exchange(nodes_read_at_, records->applied()) != records->applied())
      nodes_epoch_ = load_nodes(records->reader()).value_or(cluster::NodeMap{}).epoch;
    reply.nodes_epoch = nodes_epoch_;
    reply.level = std::max(reply.level, level_of(records->reader()));
  }
  reply.clock = static_cast<u64>(env_.wall_now().ns);
  co_return net::Reply{wire::encode(reply), {}};
}

// Returns true if anything has changed that the other reactors need.
bool LeaseKeeper::note_heard(KeepAlive& message, const net::Request& request) {
  Heard& heard = heard_[message.session];
  const runtime::Duration silent_after =
      message.silent_ms == 0
          ? heard.silent_after
          : std::min<runtime::Duration>(kSessionSilent, std::chrono::milliseconds(message.silent_ms));
  const bool is_news = heard.channel.lock() != request.channel.lock() || heard.from != request.from ||
                       heard.silent_after != silent_after || heard.about.name != message.about.name;
  heard.at = env_.now();
  heard.channel = request.channel;
  heard.from = request.from;
  heard.about = std::move(message.about);
  heard.silent_after = silent_after;
  return is_news;
}

runtime::Task<Result<RoutedKeepAliveReply>> LeaseKeeper::renew_here(SessionId session) {
  RoutedKeepAliveReply reply;
  std::vector<LedPtr> all;
  for (const auto& [shard, led] : led_) all.push_back(led);
  for (const LedPtr& led : all) {
    // Let a quiescent group sleep: nobody has used its leases for long, and they may run out.
    if (raft_.status(led->shard).quiescent && !led->unreclaimed.contains(session)) {
      vouch(*led, session, led->attached.contains(session) ? Standing::idle_attached : Standing::idle_absent);
      continue;
    }
    // Only the current leader may prolong leases.
    bool leads = raft_.holds_lease(led->shard);
    if (!leads) leads = (co_await raft_.read_barrier(led->shard).result()).has_value();
    if (leads && !led->over) renew(*led, session, reply);
  }
  for (const auto& [shard, led] : led_) {
    reply.led.push_back(shard);
    reply.monitors_session |= led->attached.contains(session);
  }
  co_return reply;
}

void LeaseKeeper::renew(LedShard& led, SessionId session, RoutedKeepAliveReply& reply) {
  const ReadContext& state = service_.machine(led.shard)->reader();
  const auto record = state.load<SessionRecord>(session_key(session)).value_or(SessionRecord{});
  reply.fenced |= record.fenced;
  if (reply.level == 0) reply.level = level_of(state);  // a client may not reach shard 0
  if (led.fencing.contains(session) || led.withheld.contains(session)) return;
  const bool must_reclaim = led.unreclaimed.contains(session);
  if (!record.fenced && !must_reclaim && record.attached == led.attached.contains(session))
    vouch(led, session, record.attached ? Standing::renewable : Standing::absent);
  if (!record.attached) return;
  const auto limited = state.load<LimitedRecord>(limited_key()).value_or(LimitedRecord{});
  reply.shards.push_back({led.shard, led.term, must_reclaim, limited.changed});
}

runtime::Task<Result<RoutedKeepAliveReply>> LeaseKeeper::renew_at(unsigned reactor, SessionId session,
                                                                  net::Request request) {
  const Result<net::Reply> reply = co_await ask_(reactor, std::move(request)).result();
  if (!reply) {
    board_->introduce_again(reactor, session);
    co_return fail(reply.error());
  }
  if (!reply->body.empty()) co_return wire::decode<RoutedKeepAliveReply>(reply->body);
  RoutedKeepAliveReply late;
  late.monitors_session = true;  // that reactor may need further keep-alives
  co_return late;
}

}  // namespace claudefs::meta

#include "raft/detail/host/node_host.h"

#include <algorithm>

#include "base/log.h"
#include "raft/encrypted_log.h"

namespace claudefs::raft {

runtime::Task<Result<std::unique_ptr<Host>>> Host::open(runtime::Env& env, net::Client& client,
                                                        net::MethodTable& methods, HostOptions options,
                                                        std::function<std::string(NodeId)> address_of) {
  return open_host(env, client, methods, std::move(options), std::move(address_of), nullptr);
}

runtime::Task<Result<void>> replace_log_files(Host& host) {
  return dynamic_cast<NodeHost&>(host).writer().log().replace_files();
}

runtime::Task<Result<std::unique_ptr<Host>>> open_host(runtime::Env& env, net::Client& client,
                                                       net::MethodTable& methods, HostOptions options,
                                                       std::function<std::string(NodeId)> address_of,
                                                       store::CipherPtr cipher) {
  RaftLog::Options log_options;
  log_options.cipher = std::move(cipher);
  log_options.file_bytes = options.log_file_bytes;
  log_options.keep_bytes = options.log_keep_bytes;
  log_options.entry_bytes_max = options.proposal_bytes_max + 64;
  std::unique_ptr<RaftLog> log = co_await RaftLog::open(env, options.log_directory, log_options);
  const std::vector<std::string> names = co_await env.disk().list(options.log_directory);
  bool remembers = std::find(names.begin(), names.end(), kMemberFile) != names.end();
  if (!log->damage().empty()) {
    log::error("raft", "the log is damaged; what it lost is fetched from the other members",
               {log::kv("directory", options.log_directory), log::kv("damage", log->damage())});
    // Keep this order: after a crash in between, the damage is found again.
    if (remembers) co_await forget_membership(env, options.log_directory);
    remembers = false;
    co_await log->resume();
  }
  auto state = std::make_shared<NodeState>(options.reactors, env.random().next() | 1, options.heartbeat,
                                           options.election_timeout);
  state->remembers = remembers;
  for (unsigned index = 0; index < state->slots.size(); ++index) {
    state->slots[index].reactor = runtime::reactors_of(env).at(index);
    if (state->slots[index].reactor == nullptr)
      co_return fail(Errc::unavailable, "the system refuses a reactor's thread: lower --reactors");
  }
  ReactorParts main{
      env, client, methods, std::move(address_of), options.nodes, options.adopt, options.is_store_stalled};
  co_return std::unique_ptr<Host>(
      std::make_unique<NodeHost>(std::move(main), std::move(options), std::move(state), std::move(log)));
}

NodeHost::NodeHost(ReactorParts main, HostOptions options, std::shared_ptr<NodeState> state,
                   std::unique_ptr<RaftLog> log)
    : env_(main.env),
      options_(std::move(options)),
      state_(std::move(state)),
      groups_in_log_(log->groups()),
      remembered_(state_->remembers),
      writer_(env_, std::move(log), options_.election_timeout),
      recovered_(state_->slots.size()),
      hosts_(state_->slots.size()),
      watchdog_(env_, main.client, state_) {
  for (const ShardId group : groups_in_log_)
    recovered_[state_->reactor_of(group)].emplace(group, writer_.log().find(group).value());
  attach(main);
  rejoin_.emplace(*this, *hosts_.front(), std::move(main));
}

void NodeHost::attach(ReactorParts parts) {
  const unsigned index = runtime::reactors_of(parts.env).own_index();
  if (index >= hosts_.size()) return;  // it runs no partition
  CFS_CHECK(hosts_[index] == nullptr);
  hosts_[index] = std::make_unique<ReactorHost>(*this, index, std::move(parts), std::move(recovered_[index]),
                                                remembered_);
}

void NodeHost::start() {
  for (unsigned index = 0; index < hosts_.size(); ++index) {
    CFS_CHECK(hosts_[index] != nullptr);
    state_->slots[index].last_tick = env_.now();
  }
  hosts_.front()->tell_all([](ReactorHost& host) { host.start(); });
  rejoin_->start();
}

// The main reactor's host is the last, because the others read the log through it.
runtime::Task<void> NodeHost::stop() {
  stopping_ = true;
  watchdog_.stop();
  writer_.stop_retrying();
  std::vector<runtime::Task<Result<void>>> stops;
  for (unsigned index = 1; index < hosts_.size(); ++index)
    if (hosts_[index])
      stops.push_back(state_->slots[index].reactor->run(env_.executor(), hosts_[index]->stop()));
  (void)co_await runtime::join_all(env_.executor(), std::move(stops));
  (void)co_await hosts_.front()->stop();
  co_await rejoin_->stop();
  co_await writer_.stop();
}

std::vector<ShardId> NodeHost::groups() const {
  const std::lock_guard locked(state_->lock);
  return {state_->groups.begin(), state_->groups.end()};
}

void NodeHost::disk_failed(const Error& error) {
  {
    const std::lock_guard locked(state_->lock);
    if (stopping_ || state_->failure) return;
    state_->failure = error;
  }
  log::error("raft", "the disk failed: this node leaves its groups until it is restarted",
             {log::kv("error", error.to_string())});
  for (unsigned index = 0; index < state_->slots.size(); ++index)
    ReactorHost::post(state_, index, [error](ReactorHost& host) { host.leave_all(error); });
}

std::optional<Error> NodeHost::failure() const {
  const std::lock_guard locked(state_->lock);
  return state_->failure;
}

runtime::Duration NodeHost::store_stalled_for() const {
  Duration longest{};
  for (const NodeState::Slot& slot : state_->slots)
    longest = std::max(longest, slot.store_stalled_for.load());
  return longest;
}

// The caller's reactor is not known, so the latest tick stands in for its clock.
std::map<NodeId, runtime::Duration> NodeHost::blocked_peers() const {
  Instant latest{};
  Duration own{};
  for (const NodeState::Slot& slot : state_->slots) {
    const Instant tick = slot.last_tick;
    if (tick == Instant::never() || tick < latest) continue;
    latest = tick;
    own = slot.sibling_blocked_for;
  }
  if (latest == Instant{}) return {};
  const std::lock_guard locked(state_->lock);
  std::map<NodeId, Duration> blocked = state_->blocked.current(latest);
  if (own != Duration{}) blocked[options_.self] = own;
  return blocked;
}

runtime::Duration NodeHost::total_blocked() const {
  Duration sum{};
  for (const NodeState::Slot& slot : state_->slots) sum += slot.total_blocked.load();
  return sum;
}

// Removes entries together with their file, when that is older than what is kept for followers that lag.
void NodeHost::compact_log() {
  const RaftLog& log = writer_.log();
  // If this node lost its memory, also keep what lies behind the damage until that is repaired.
  if (!state_->remembers || log.oldest_file() >= log.current_file()) return;
  writer_.collect_soon();
  std::map<unsigned, std::map<ShardId, LogIndex>> limits;
  for (const ShardId group : log.groups())
    if (const LogIndex last = log.last_beyond_keep(group); last != LogIndex{})
      limits[state_->reactor_of(group)][group] = last;
  if (limits.empty()) return;
  const bool may_grow = options_.catch_up_log_bytes && log.disk_bytes() < options_.catch_up_log_bytes();
  const Instant now = env_.now();
  for (auto& [index, upto] : limits)
    if (!state_->is_stuck(index, now))
      hosts_.front()->tell(index, [upto = std::move(upto), may_grow](ReactorHost& host) {
        host.compact_groups(upto, may_grow);
      });
}

}  // namespace claudefs::raft

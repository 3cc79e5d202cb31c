#include "client/detail/quota/allowances.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/recovery/records.h"
#include "client/detail/session/session.h"

namespace claudefs::client {
namespace {

using Use = Allowances::Use;

constexpr Use kTogetherFirst{1_MiB, 64};
constexpr Use kTogetherMost{32_MiB, 2048};
constexpr runtime::Duration kKeptIdle = std::chrono::seconds(2);
constexpr runtime::Duration kAskAgainAfter = std::chrono::seconds(1);  // when there was none

}  // namespace

Allowances::Taken& Allowances::Taken::operator=(Taken&& other) noexcept {
  end();
  from_ = std::exchange(other.from_, nullptr);
  shard_ = other.shard_;
  payers_ = other.payers_;
  session_ = other.session_;
  bytes_ = std::exchange(other.bytes_, 0);
  return *this;
}

bool Allowances::Taken::add(i64 bytes) {
  if (from_ == nullptr || session_ != from_->session_count_) return false;
  if (from_->has_any_bytes(shard_, payers_)) return true;
  if (!from_->take(shard_, payers_, {bytes, 0})) return false;
  bytes_ += bytes;
  return true;
}

void Allowances::Taken::end() {
  Allowances* const from = std::exchange(from_, nullptr);
  if (from == nullptr || session_ != from->session_count_) return;
  const i64 left = std::exchange(bytes_, 0);
  const auto at = from->allowances_.find({shard_, payers_});
  if (at != from->allowances_.end()) at->second->left += at->second->limited({left, 0});
}

Allowances::Shared Allowances::find(ShardId shard, const meta::Payers& payers) const {
  const auto at = allowances_.find({shard, payers});
  const bool is_of_now = at != allowances_.end() && at->second->as_of == leaders_.limited_at(shard);
  return is_of_now ? at->second : nullptr;
}

bool Allowances::has_any_bytes(ShardId shard, const meta::Payers& payers) const {
  if (leaders_.limited_at(shard) == meta::Hlc{}) return true;
  const Shared allowance = find(shard, payers);
  return allowance && allowance->any_bytes;
}

void Allowances::note_any_bytes(ShardId shard, const meta::Payers& payers) {
  Shared& known = allowances_[{shard, payers}];
  if (!known) known = std::make_shared<Allowance>(common_.env.executor());
  // If the rest is of older limits, get() asks for it.
  if (known->as_of != leaders_.limited_at(shard)) known->any_inodes = false;
  known->as_of = leaders_.limited_at(shard);
  known->any_bytes = true;
  known->left = known->limited(known->left);
}

bool Allowances::take(ShardId shard, const meta::Payers& payers, const Use& use) {
  if (leaders_.limited_at(shard) == meta::Hlc{}) return true;
  const Shared allowance = find(shard, payers);
  if (!allowance) return false;
  if (!allowance->covers(use)) return false;
  allowance->left += -allowance->limited(use);
  allowance->taken_at = common_.env.now();
  const Use low{allowance->ahead.bytes / 4, allowance->ahead.inodes / 4};
  const bool is_short = !allowance->covers(low);
  if (is_short && !allowance->asked_ahead && common_.env.now() >= allowance->not_before) {
    allowance->asked_ahead = true;
    common_.scope.spawn(ask_ahead({shard, payers}, allowance));
  }
  return true;
}

Task<bool> Allowances::get(ShardId shard, meta::Payers payers, Use use) {
  const Key key{shard, payers};
  Shared& known = allowances_[key];
  if (!known) known = std::make_shared<Allowance>(common_.env.executor());
  const Shared allowance = known;
  const auto turn = co_await allowance->asking.lock();
  if (const Shared now = find(shard, payers); now && now->covers(use))
    co_return true;  // somebody else has asked
  if (allowance->as_of == leaders_.limited_at(shard) && common_.env.now() < allowance->not_before)
    co_return false;
  co_return (co_await ask(key, allowance, use).result()).has_value();
}

Task<void> Allowances::ask_ahead(Key key, Shared allowance) {
  const auto turn = co_await allowance->asking.lock();
  (void)co_await ask(key, allowance, {}).result();
  allowance->asked_ahead = false;
}

Task<Result<void>> Allowances::ask(Key key, Shared allowance, Use use) {
  const meta::Hlc as_of = leaders_.limited_at(key.first);
  const u64 session = session_count_;
  if (allowance->ahead.is_nothing()) allowance->ahead = kTogetherFirst;
  meta::TakeAllowance op;
  op.payers = key.second;
  // Insist only on what is missing: at a limit, the shard evicts trash for it.
  const auto missing = [](i64 needed, i64 left) { return std::max<i64>(needed - std::max<i64>(left, 0), 0); };
  op.least = {missing(use.bytes, allowance->left.bytes), missing(use.inodes, allowance->left.inodes)};
  op.most = use + allowance->ahead;
  if (common_.recorder && !allowance->record && !CFS_MUTANT(recovery_keeps_quota))
    allowance->record = common_.recorder.store().put(RecordKind::allowance,
                                                     wire::encode(SavedAllowance{key.first, key.second}));
  const Result<meta::TakeAllowanceReply> reply = co_await session_.command(key.first, op).result();
  // What was set aside for another session ends with it.
  if (session != session_count_) co_return fail(Errc::fenced, "the session has expired");
  allowance->as_of = as_of;
  if (!reply) {
    allowance->any_bytes = allowance->any_inodes = false;  // that was under older limits
    allowance->not_before = common_.env.now() + kAskAgainAfter;
    allowance->ahead = {};
    co_return fail(reply.error());
  }
  CFS_PROBE(client_allowance, "quota is set aside for what the shards will hear of later");
  allowance->any_bytes = !reply->bytes_limited;
  allowance->any_inodes = !reply->inodes_limited;
  allowance->left = allowance->limited(allowance->left + reply->got);
  allowance->taken_at = common_.env.now();
  allowance->ahead = {std::min(2 * allowance->ahead.bytes, kTogetherMost.bytes),
                      std::min(2 * allowance->ahead.inodes, kTogetherMost.inodes)};
  if (!std::exchange(watching_, true)) common_.scope.spawn(watch());
  co_return Result<void>();
}

// What is taken at this moment stays with the shard until it is used.
Task<Result<void>> Allowances::give_back(Key key, Shared allowance) {
  const auto turn = co_await allowance->asking.lock();
  const u64 session = session_count_;
  meta::TakeAllowance op;
  op.payers = key.second;
  op.back = {std::max<i64>(allowance->left.bytes, 0), std::max<i64>(allowance->left.inodes, 0)};
  allowance->left += -op.back;
  allowance->ahead = {};
  const Result<meta::TakeAllowanceReply> reply = co_await session_.command(key.first, op).result();
  if (reply || session != session_count_) co_return Result<void>();
  allowance->left += op.back;
  co_return fail(reply.error());
}

void Allowances::inherit(ShardId shard, const meta::Payers& payers, Record record) {
  const auto allowance = std::make_shared<Allowance>(common_.env.executor());
  allowance->record = std::move(record);
  allowances_[{shard, payers}] = allowance;
  common_.scope.spawn(give_back_inherited({shard, payers}, allowance));
}

// Holds the turn from the start, so that this process has taken nothing there yet.
Task<void> Allowances::give_back_inherited(Key key, Shared allowance) {
  const auto turn = co_await allowance->asking.lock();
  const meta::TakeAllowance op{.payers = key.second, .back = {INT64_MAX, INT64_MAX}};
  if (co_await session_.command(key.first, op).result()) allowance->record = {};
}

Task<bool> Allowances::give_back_all() {
  std::vector<std::pair<Key, Shared>> all;
  for (const auto& [key, allowance] : allowances_)
    if (allowance->left.bytes > 0 || allowance->left.inodes > 0) all.emplace_back(key, allowance);
  bool any = false;
  for (const auto& [key, allowance] : all) any |= (co_await give_back(key, allowance).result()).has_value();
  co_return any;
}

Task<void> Allowances::watch() {
  while (!co_await common_.stopping.wait_until(common_.env.now() + kKeptIdle)) {
    std::vector<std::pair<Key, Shared>> idle;
    for (const auto& [key, allowance] : allowances_) {
      const bool has_any = allowance->left.bytes > 0 || allowance->left.inodes > 0;
      if (has_any && common_.env.now() - allowance->taken_at >= kKeptIdle) idle.emplace_back(key, allowance);
    }
    for (const auto& [key, allowance] : idle) (void)co_await give_back(key, allowance).result();
  }
}

void Allowances::drop_all() {
  ++session_count_;
  allowances_.clear();
}

}  // namespace claudefs::client

// Enforces quotas: docs/architecture/quotas.md. A shard that needs more asks the subject's home shard, and
// the home asks all shards to return what they do not need.
#pragma once

#include <map>
#include <memory>

#include "meta/commands.h"
#include "meta/quota_directory.h"
#include "meta/shard_service.h"
#include "runtime/sync.h"

namespace claudefs::meta {

class QuotaService {
 public:
  explicit QuotaService(ShardService& service) : service_(service) {}

  // Procedures.
  runtime::Task<Result<Buffer>> set_quota(Asked<SetQuota> asked);
  runtime::Task<Result<Buffer>> count_directory(Asked<CountDirectory> asked);
  runtime::Task<Result<Buffer>> charge_trees(Asked<ChargeTrees> asked);
  runtime::Task<Result<Buffer>> quota_state(Asked<QuotaState> asked);
  runtime::Task<Result<Buffer>> ask_quota(Asked<AskQuota> asked);
  runtime::Task<Result<Buffer>> return_quota(Asked<ReturnQuota> asked);
  runtime::Task<Result<Buffer>> reserve_quota(Asked<ReserveQuota> asked);

  // Leader tasks. This one notes when a soft limit is exceeded, and when it no longer is.
  runtime::Task<void> watch_soft_limits(ShardId shard, Term term);
  // Charges a directory's content to its new quota and sweeps owners, even if no client waits any more.
  runtime::Task<void> go_on_charging(ShardId shard, Term term);

 private:
  template <class Op>
  runtime::Task<Result<QuotaUse>> sum_of(Op op, QuotaUse Op::Reply::* figure, std::optional<ShardId> except);
  runtime::Task<Result<QuotaUse>> collect(QuotaSubject subject, std::optional<ShardId> except);
  runtime::Task<Result<QuotaUse>> use_of_all(QuotaSubject subject);
  using LimitRows = std::vector<ListLimitsReply::Row>;
  using Grants = std::map<QuotaSubject, QuotaUse>;
  runtime::Task<Result<std::vector<QuotaUse>>> uses_of_all(ShardId home, std::vector<QuotaSubject> subjects);
  runtime::Task<Result<void>> watch_all(ShardId shard, LimitRows rows, Grants earlier);
  runtime::Task<Result<void>> watch(ShardId shard, ListLimitsReply::Row row, QuotaUse use, bool is_idle);
  runtime::Task<std::vector<ShardId>> await_heard(QuotaSubject subject, bool limited, Hlc version);
  Result<void> check_home(ShardId shard, const QuotaSubject& subject) const;
  runtime::Task<Result<void>> begin_to_count(ShardId home, QuotaSubject subject);
  runtime::Task<Result<bool>> all_counted();
  runtime::Task<Result<ChargeTrees::Reply>> charge_everywhere();
  runtime::Task<Result<CountDirectoryReply>> count(ShardId home, QuotaSubject subject);

  ShardService& service_;
  // Requests for one subject wait for each other, so that only one round over the shards is under way.
  std::map<QuotaSubject, std::weak_ptr<runtime::Mutex>> rounds_;
};

// A command of `shard`, which is led here, was not executed because it lacks `needs`. Gets them, so that it
// may be proposed again. Errors: quota_exceeded, naming the limit; busy (a shard that must be asked does not
// answer).
runtime::Task<Result<void>> obtain_quota(ShardService& service, ShardId shard, QuotaNeeds needs);

}  // namespace claudefs::meta

// Decides by chance, so that tests can show that no safety rule depends on a heuristic.
#include "client/detail/delegation/policy.h"

namespace claudefs::client {
namespace {

class RandomPolicy final : public DelegationPolicy {
 public:
  using DelegationPolicy::DelegationPolicy;

  std::optional<DelegationBatch> should_acquire(const DelegationMiss&) override {
    if (one_in(4)) return std::nullopt;
    DelegationBatch batch;
    batch.size = one_in(2) ? 0 : env_.random().between(1, 16);
    batch.order = static_cast<DelegationBatch::Order>(env_.random().between(0, 2));
    batch.recall = one_in(2);
    return batch;
  }
  bool should_list(const meta::Inode&) override { return !one_in(4); }
  bool should_recall_for_locks(InodeId, const meta::Inode*) override { return one_in(2); }
  bool should_spread(InodeId) override { return one_in(4); }
  bool should_refresh(const meta::Inode&) override { return one_in(2); }
  bool should_queue_sync(bool) override { return one_in(2); }
  bool is_contended(InodeId) override { return one_in(8); }

 private:
  bool one_in(u64 count) { return env_.random().between(1, count) == 1; }
};

}  // namespace

std::unique_ptr<DelegationPolicy> make_random_policy(runtime::Env& env, ScanDetector& scans) {
  return std::make_unique<RandomPolicy>(env, scans);
}

}  // namespace claudefs::client

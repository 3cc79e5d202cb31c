#include "meta/service/growth_limit.h"

#include <algorithm>
#include <tuple>

#include <fmt/format.h>

#include "base/mutant.h"
#include "meta/cache.h"
#include "meta/commands.h"
#include "meta/history/commands.h"
#include "meta/recovery_points.h"
#include "meta/replica.h"
#include "meta/snapshots.h"
#include "meta/steps.h"
#include "meta/xattr_limit.h"

namespace claudefs::meta {
namespace {

constexpr runtime::Duration kGrowthLimitLasts = std::chrono::seconds(5);
constexpr runtime::Duration kGrowthDelayMax = std::chrono::seconds(1);
constexpr u64 kGrowthPerRequest = 256;  // beyond its body: an inode's row, and the recorded outcome

template <class Batch>
u64 growth_of_steps(const Buffer& body) {
  u64 bytes = 0;
  const Batch batch = wire::decode<Batch>(body).value_or(Batch());
  for (const Step& step : batch.steps)
    if (can_be_step(step.kind)) bytes += growth_of(step.kind, step.body);
  return bytes;
}

bool adds_rows(u16 kind, const Buffer& body) {
  switch (kind) {
    case Create::kKind:
    case CreateUnnamed::kKind:
    case MakeDirectory::kKind:
    case Link::kKind:
    case SetXattr::kKind:
    case RestoreXattr::kKind:
    case GrantInodes::kKind:  // with these a client would create files by itself
    case PutFiles::kKind:
    case CreateSnapshot::kKind:
    case CreateClone::kKind:
    case ImportInodes::kKind:
    case WriteInodes::kKind:
    case WriteImage::kKind:
      return true;
    case CommitWrite::kKind:
      return !wire::decode<CommitWrite>(body).value_or(CommitWrite()).extents.empty();
    case StageContent::kKind:
      return !wire::decode<StageContent>(body).value_or(StageContent()).abandon;
    case Prepare::kKind:
      return std::ranges::any_of(wire::decode<Prepare>(body).value_or(Prepare()).parts,
                                 [](const Part& part) { return std::holds_alternative<MakeInode>(part); });
    default:
      return CFS_MUTANT(meta_full_device_refuses_unlink) && kind == Unlink::kKind;
  }
}

}  // namespace

u64 growth_of(u16 kind, const Buffer& body) {
  if (kind == ApplySteps::kKind) return growth_of_steps<ApplySteps>(body);
  if (kind == PrepareSteps::kKind) return growth_of_steps<PrepareSteps>(body);
  return adds_rows(kind, body) ? body.size() + kGrowthPerRequest : 0;
}

LimitGrowth::Reply GrowthLimit::hear(const LimitGrowth& limit, const std::vector<NodeId>& voters,
                                     runtime::Instant now) {
  until_ = now + kGrowthLimitLasts;
  heard_[limit.node] = {limit, until_};
  std::erase_if(heard_, [now](const auto& each) { return each.second.until <= now; });
  std::vector<LimitGrowth> limits;
  for (const NodeId voter : voters)
    if (heard_.contains(voter)) limits.push_back(heard_.at(voter).limit);
  std::ranges::sort(limits, {}, [](const LimitGrowth& each) {
    return std::tuple(each.rate, !each.is_filled_by_others, each.node);
  });
  const std::size_t dispensable = (voters.size() - 1) / 2;
  std::size_t at = 0;
  while (at < limits.size() && at < dispensable && limits[at].is_filled_by_others) ++at;
  strictest_ = at < limits.size() ? limits[at] : LimitGrowth{.rate = kAnyGrowthRate};
  return {now < growing_until_, now < delaying_until_, is_full(now)};
}

runtime::Duration GrowthLimit::delay_for(u64 bytes, runtime::Instant now) {
  if (bytes == 0 || !applies(now) || CFS_MUTANT(meta_growth_not_slowed)) return {};
  growing_until_ = now + kGrowthLimitLasts;
  runtime::Pacer next = pacer_;
  const runtime::Instant begin = next.reserve(now, bytes, strictest_.rate).begin;
  if (begin <= now + kGrowthDelayMax) pacer_ = next;  // else the debt would outlast the shortage
  if (begin <= now) return {};
  delaying_until_ = now + kGrowthLimitLasts;
  return std::min(begin - now, kGrowthDelayMax);
}

Error GrowthLimit::refusal() const {
  return {Errc::no_space, fmt::format("the metadata device of node {} is full; delete files or snapshots and "
                                      "empty the trash, or enlarge the device",
                                      strictest_.node)};
}

}  // namespace claudefs::meta

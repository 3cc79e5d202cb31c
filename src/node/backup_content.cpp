#include "node/backup_content.h"

#include <algorithm>
#include <map>
#include <set>

#include <fmt/ranges.h>

#include "base/mutant.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/required_content.h"
#include "meta/volumes.h"
#include "meta/warming.h"

namespace claudefs::node {

using runtime::Task;

namespace {

using GapCause = data::BackupGap::Cause;

// After that, an older state of everything would be worse than a newer one that lacks something.
constexpr std::chrono::minutes kContentWithin{10};
constexpr int kRequirementHops = 3;  // from a file to its chunk, on to that one's base, and to its segment
constexpr std::size_t kGapVolumesNamed = 5;

// Without tier policies, every segment is required from the start.
Task<Result<void>> wait_for_requirements(meta::ShardService* service, std::vector<ShardId> shards,
                                         runtime::Instant deadline) {
  if (meta::level_of(service->machine(ShardId{0})->reader()) < meta::kRequiredContentLevel)
    co_return Result<void>();
  const meta::ReadTierPoliciesReply policies =
      co_await service->call_op(ShardId{0}, meta::ReadTierPolicies());
  for (int hop = 0; hop < kRequirementHops && !policies.rows.empty(); ++hop)
    co_await meta::wait_for_delivery(service, shards, deadline);
  co_return Result<void>();
}

std::set<data::BackupGap> turned_off_since(const meta::ReadContext& state,
                                           const std::vector<meta::Volume>& volumes, meta::Hlc at) {
  std::set<data::BackupGap> gaps;
  for (const meta::Volume& volume : volumes)
    if (meta::turned_off_at(state, volume.id) > at && volume.created <= meta::time_of(at))
      gaps.insert({GapCause::turned_off, volume.id});
  return gaps;
}

// Shards do not wait for the data of a volume with tier=off, whatever it had at the backup's moment. Shard 0
// knows that policy first, so it is asked after all have answered.
Task<Result<std::set<data::BackupGap>>> find_stopped_uploads(meta::ShardService* service, meta::Hlc at) {
  if (CFS_MUTANT(backup_complete_although_turned_off)) co_return std::set<data::BackupGap>();
  const meta::ListVolumesReply listed = co_await service->call_op(ShardId{0}, meta::ListVolumes());
  co_await service->barrier(ShardId{0});
  co_return co_await meta::read_warmed(*service, ShardId{0}, turned_off_since, listed.whole(), at);
}

std::string name_gap_volumes(const std::vector<VolumeId>& ids, const std::vector<meta::Volume>& volumes) {
  std::vector<std::string> names;
  for (const VolumeId id : ids) {
    const auto volume = std::ranges::find(volumes, id, &meta::Volume::id);
    if (volume == volumes.end()) return "some volumes";  // in shared segments, or of a deleted one
    if (names.size() < kGapVolumesNamed) names.push_back(fmt::format("'{}'", volume->name));
  }
  if (ids.size() > names.size()) names.push_back(fmt::format("{} more", ids.size() - names.size()));
  return fmt::format("the volume{} {}", ids.size() == 1 ? "" : "s", fmt::join(names, ", "));
}

std::string describe_gap(GapCause cause, const std::string& volumes) {
  switch (cause) {
    case GapCause::not_uploaded:
      return "data of " + volumes + " that is not uploaded yet (`claudefs tier status` shows how much)";
    case GapCause::not_scanned:
      return "older data of " + volumes +
             ", which is being searched for after a change of `tier` or an upgrade (`claudefs fsck --store` "
             "names the files)";
    case GapCause::moved:
      return "shared data that moved at that moment (the next backup will have it)";
    case GapCause::object_lost:
      return "data whose objects are lost (`claudefs fsck --store` names the files)";
    case GapCause::turned_off:
      return "data of " + volumes +
             ", where `tier=off` has stopped the upload (the next backup is not affected)";
    case GapCause::no_answer:
      break;
  }
  return "data of shards that did not confirm their uploads";
}

Task<std::string> describe_gaps(meta::ShardService* service, std::set<data::BackupGap> gaps) {
  if (gaps.empty()) co_return std::string();
  const Result<meta::ListVolumesReply> listed = co_await service->call_op(ShardId{0}, meta::ListVolumes());
  std::map<GapCause, std::vector<VolumeId>> by_cause;
  for (const data::BackupGap& gap : gaps) by_cause[gap.cause].push_back(gap.volume);
  std::vector<std::string> texts;
  texts.reserve(by_cause.size());
  const std::vector<meta::Volume> volumes = listed ? listed->whole() : std::vector<meta::Volume>();
  for (const auto& [cause, ids] : by_cause)
    texts.push_back(describe_gap(cause, name_gap_volumes(ids, volumes)));
  co_return fmt::format("{}", fmt::join(texts, "; "));
}

}  // namespace

Task<Result<std::string>> wait_for_content(meta::ShardService* service, MetadataCopy* copy) {
  runtime::Env& env = service->env();
  const runtime::Instant end = env.now() + kContentWithin;
  std::vector<ShardId> left;
  for (ShardId shard{}; shard.value < copy->shards.size(); ++shard.value) left.push_back(shard);
  const Result<void> has_requirements = co_await wait_for_requirements(service, left, end).result();
  std::set<data::BackupGap> gaps, open_gaps;
  if (!has_requirements) gaps.insert({GapCause::no_answer, {}});
  meta::Hlc stamp{};  // objects that were begun later have nothing that the backup names
  for (bool is_first = true; !left.empty() && (is_first || env.now() < end); is_first = false) {
    if (!is_first) co_await env.executor().sleep(std::chrono::seconds(1));
    std::vector<Task<Result<CopiedContentReply>>> asked;
    asked.reserve(left.size());
    for (const ShardId shard : left)
      asked.push_back(service->call_op(shard, AskCopiedContent{copy->about.at}));
    const auto answers = co_await runtime::join_all(env.executor(), std::move(asked));
    std::vector<ShardId> still;
    open_gaps.clear();
    for (std::size_t i = 0; i < left.size(); ++i) {
      if (!answers[i] && answers[i].error().code == Errc::conflict) co_return fail(answers[i].error());
      const CopiedContentReply answer = answers[i].value_or(CopiedContentReply());
      if (answers[i]) copy->shards[left[i].value].last_object = answer.last_object;
      stamp = std::max(stamp, answer.stamp);
      (answer.stored ? gaps : open_gaps).insert(answer.gaps.begin(), answer.gaps.end());
      if (!answer.stored && answer.gaps.empty()) open_gaps.insert({GapCause::no_answer, {}});
      if (!answer.stored) still.push_back(left[i]);
    }
    left = std::move(still);
  }
  gaps.merge(open_gaps);
  gaps.merge(co_await find_stopped_uploads(service, copy->about.at));
  copy->about.complete = gaps.empty() ? stamp : meta::Hlc{~u64{0}};
  co_return co_await describe_gaps(service, std::move(gaps));
}

}  // namespace claudefs::node

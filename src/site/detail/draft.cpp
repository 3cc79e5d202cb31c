#include "site/detail/draft.h"

#include "meta/hlc.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kMaxDeltaBytes = 128 << 10;
constexpr u64 kPinMarginMs = 120'000;

}  // namespace

std::vector<meta::ContentDelta> split_delta(meta::ContentDelta delta) {
  constexpr u64 kMaxInlineBytes = 1 << 20;
  std::vector<meta::ContentDelta> parts{{std::move(delta.holes), {}, delta.valid_until}};
  u64 bytes = 0;
  for (meta::Extent& extent : delta.extents) {
    if (bytes >= kMaxInlineBytes) {
      parts.push_back({.valid_until = delta.valid_until});
      bytes = 0;
    }
    if (std::holds_alternative<meta::InlineData>(extent.content)) bytes += extent.length;
    parts.back().extents.push_back(std::move(extent));
  }
  return parts;
}

Task<Result<void>> Draft::copy(Replica* replica, meta::Inode source) {
  if (source.id != InodeId{}) shard = source.id.shard();
  if (base.id == InodeId{}) {
    const meta::WriteInodes create{{{.inode = {.type = FileType::regular, .volume = replica->volume.id}}}};
    base = (co_await replica->command(shard, create)).inodes.at(0);
  }
  for (std::optional<u64> offset = 0; offset;) {
    const auto reply = co_await replica->command(
        shard, meta::StageContent(base.id, generation, source.id, source.data_version, *offset));
    generation = reply.generation;
    offset = reply.next;
    if (offset) co_await replica->hold(std::vector(1, base.id));
  }
  co_return Result<void>();
}

Task<Result<void>> Draft::add(Replica* replica, meta::ContentDelta more) {
  std::ranges::move(more.holes, std::back_inserter(delta.holes));
  std::ranges::move(more.extents, std::back_inserter(delta.extents));
  delta.valid_until = std::min(delta.valid_until, more.valid_until);
  if (generation == 0) {
    if (wire::encode(delta).size() < kMaxDeltaBytes &&
        meta::hlc_after(replica->now(), kPinMarginMs) < delta.valid_until)
      co_return Result<void>();
    co_await copy(replica, base);
  }
  for (meta::ContentDelta& part : split_delta(std::exchange(delta, {}))) {
    const meta::StageContent stage{.inode = base.id, .generation = generation, .delta = std::move(part)};
    co_await replica->command(shard, stage);
  }
  co_return Result<void>();
}

Task<Result<void>> Draft::abandon(Replica* replica) const {
  const meta::StageContent stage{.inode = base.id, .generation = generation, .abandon = true};
  if (generation != 0) co_await replica->command(shard, stage);
  co_return Result<void>();
}

}  // namespace claudefs::site

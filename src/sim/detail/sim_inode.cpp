#include "sim/detail/sim_inode.h"

#include <algorithm>

namespace claudefs::sim {

namespace {
constexpr u64 kAtom = 512;
}  // namespace

void SimInode::apply(SparseBytes& to, const Change& change) {
  if (change.is_resize)
    to.resize(change.offset);
  else if (change.hole != 0)
    to.clear(change.offset, change.hole);
  else
    to.write(change.offset, change.bytes);
}

void SimInode::apply_torn(SparseBytes& to, const Change& change, const AtomFate& kept) {
  if (change.is_resize || change.hole != 0) {
    if (kept(0)) apply(to, change);
    return;
  }
  for (u64 done = 0; done < change.bytes.size();) {
    const u64 at = change.offset + done;
    const u64 count = std::min<u64>(change.bytes.size() - done, kAtom - at % kAtom);
    if (kept(at / kAtom)) to.write(at, change.bytes.slice(done, count));
    done += count;
  }
}

void SimInode::write(u64 order, u64 offset, Buffer bytes) {
  latest_ = order;
  frozen_.reset();
  fill_holes(offset, bytes.size());
  pending_.push_back({order, false, offset, std::move(bytes)});
  apply(current_, pending_.back());
}
void SimInode::resize(u64 order, u64 size) {
  latest_ = order;
  frozen_.reset();
  pending_.push_back({order, true, size, {}});
  apply(current_, pending_.back());
}

void SimInode::punch_hole(u64 order, u64 offset, u64 length) {
  if (length == 0) return;
  latest_ = order;
  fill_holes(offset, length);
  holes_[offset] = offset + length;
  pending_.push_back({order, false, offset, {}, length});
  apply(current_, pending_.back());
}

void SimInode::fill_holes(u64 offset, u64 length) {
  frozen_.reset();
  const u64 end = offset + length;
  auto hole = holes_.upper_bound(offset);
  if (hole != holes_.begin() && std::prev(hole)->second > offset) --hole;
  while (hole != holes_.end() && hole->first < end) {
    const auto [from, to] = *hole;
    hole = holes_.erase(hole);
    if (from < offset) holes_[from] = offset;
    if (to > end) holes_[end] = to;
  }
}

u64 SimInode::allocated_in(u64 offset, u64 length) const {
  const u64 end = std::min(offset + length, current_.size());
  if (offset >= end) return 0;
  u64 bytes = end - offset;
  for (const auto& [from, to] : holes_)
    if (from < end && to > offset) bytes -= std::min(to, end) - std::max(from, offset);
  return bytes;
}

void SimInode::flip(u64 offset, unsigned bit) {
  frozen_.reset();
  made_of_ += mix(offset * 8 + bit);
  current_.flip(offset, bit);
  if (offset < durable_.size()) durable_.flip(offset, bit);
}

void SimInode::make_durable(const Change& change) {
  apply(durable_, change);
  made_of_ += mix(change.order ^ mix(change.offset));
}

void SimInode::flush(u64 up_to) {
  frozen_.reset();
  auto change = pending_.begin();
  for (; change != pending_.end() && change->order <= up_to; ++change) make_durable(*change);
  pending_.erase(pending_.begin(), change);
}

void SimInode::fail_flush(u64 up_to, RandomStream& stream) {
  frozen_.reset();
  auto change = pending_.begin();
  for (; change != pending_.end() && change->order <= up_to; ++change) {
    const u64 fate = stream.between(0, 2);
    if (fate == 0) make_durable(*change);
    if (fate == 1) apply_torn(durable_, *change, [&](u64) { return stream.coin(); });
  }
  pending_.erase(pending_.begin(), change);
}

void SimInode::drop_cache() {
  frozen_.reset();
  current_ = durable_;
  for (const Change& change : pending_) apply(current_, change);
}

void SimInode::crash(const FaultOptions& faults, RandomStream& stream) {
  frozen_.reset();
  for (const Change& change : pending_) {
    if (stream.chance(faults.crash_loses_write)) continue;
    if (stream.chance(faults.crash_tears_write))
      apply_torn(durable_, change, [&](u64) { return stream.coin(); });
    else
      make_durable(change);
  }
  pending_.clear();
  current_ = durable_;
}

std::shared_ptr<const SimInode> SimInode::frozen() const {
  if (frozen_ == nullptr) frozen_ = std::make_shared<const SimInode>(*this);
  return frozen_;
}

void SimInode::list_unflushed(std::vector<u64>& orders) const {
  for (const Change& change : pending_)
    if (orders.empty() || orders.back() != change.order) orders.push_back(change.order);
}

SimInode SimInode::after_power_loss(const FateOf& fate) const {
  SimInode out = *this;
  out.frozen_.reset();
  out.pending_.clear();
  for (const Change& change : pending_) {
    const u64 drawn = fate(change.order);
    if (drawn == 1) out.make_durable(change);
    if (drawn <= 1) continue;
    apply_torn(out.durable_, change, [&](u64 atom) { return (mix(drawn ^ mix(atom)) & 1) != 0; });
    out.made_of_ += mix(change.order ^ mix(drawn));
  }
  out.current_ = out.durable_;
  return out;
}

}  // namespace claudefs::sim

#include "access/fuse/kernel/page_origins.h"

#include <algorithm>

#include "base/check.h"
#include "client/external_cache.h"

namespace claudefs::access::fuse {
namespace {

using Piece = PageOrigins::Piece;
using Kind = PageOrigins::Kind;

constexpr u64 kPieceBytes = 192;

u64 memory_of(const Piece& piece) {
  const auto* const bytes = std::get_if<meta::InlineData>(&piece.extent.content);
  return kPieceBytes + (bytes != nullptr ? bytes->bytes.size() : 0);
}

Piece clip_piece(Piece piece, u64 begin, u64 end) {
  piece.extent = client::clip_extent(piece.extent, begin, end);
  return piece;
}

bool can_join(const Piece& left, const Piece& right) {
  return left.end() == right.extent.offset && left.kind == right.kind && left.kind != Kind::copy &&
         left.is_cached == right.is_cached && (left.epoch == right.epoch || !left.is_cached);
}

}  // namespace

u64* PageOrigins::counter_of(const Piece& piece) {
  if (piece.kind == Kind::file || (piece.kind == Kind::lost && !piece.is_cached)) return nullptr;
  return piece.is_cached ? &cached_bytes_ : &uncached_bytes_;
}

PageOrigins::Pieces::const_iterator PageOrigins::first_from(u64 offset) const {
  const auto after = pieces_.upper_bound(offset);
  return after != pieces_.begin() && std::prev(after)->second.end() > offset ? std::prev(after) : after;
}

PageOrigins::Pieces::iterator PageOrigins::erase(Pieces::iterator at) {
  if (u64* const counter = counter_of(at->second)) *counter -= memory_of(at->second);
  return pieces_.erase(at);
}

PageOrigins::Pieces::iterator PageOrigins::split_at(u64 offset) {
  const auto after = pieces_.lower_bound(offset);
  if (after == pieces_.begin() || std::prev(after)->second.end() <= offset) return after;
  Piece& left = std::prev(after)->second;
  const u64 before = memory_of(left);
  Piece right = clip_piece(left, offset, left.end());
  left = clip_piece(left, 0, offset);
  if (u64* const counter = counter_of(left)) *counter += memory_of(left) + memory_of(right) - before;
  return pieces_.emplace_hint(after, offset, std::move(right));
}

void PageOrigins::insert(Piece piece) {
  CFS_CHECK(piece.extent.length != 0);
  auto after = pieces_.lower_bound(piece.extent.offset);
  CFS_CHECK(after == pieces_.end() || after->first >= piece.end());
  if (after != pieces_.end() && can_join(piece, after->second)) {
    piece.extent.length += after->second.extent.length;
    after = erase(after);
  }
  if (after != pieces_.begin() && can_join(std::prev(after)->second, piece)) {
    piece.extent = {std::prev(after)->first, piece.end() - std::prev(after)->first, {}};
    erase(std::prev(after));
  }
  u64* const counter = counter_of(piece);
  if (counter == &cached_bytes_) {
    const meta::ByteRange old = cached_bytes_ == 0 ? meta::ByteRange{piece.extent.offset, 0} : hull_;
    hull_.offset = std::min(old.offset, piece.extent.offset);
    hull_.length = std::max(old.offset + old.length, piece.end()) - hull_.offset;
  }
  if (counter != nullptr) *counter += memory_of(piece);
  const u64 offset = piece.extent.offset;
  pieces_.emplace_hint(after, offset, std::move(piece));
}

void PageOrigins::assign(Piece piece) {
  if (piece.extent.length == 0) return;
  const auto last = split_at(piece.end());
  for (auto at = split_at(piece.extent.offset); at != last;) at = erase(at);
  insert(std::move(piece));
}

void PageOrigins::change(Piece piece) {
  const meta::ByteRange range{piece.extent.offset, piece.extent.length};
  if (range.length == 0) return;
  bool is_noted = piece.kind != Kind::file;
  for (auto at = first_from(range.offset); !is_noted && at != pieces_.end() && at->first < piece.end(); ++at)
    is_noted = at->second.kind != Kind::file;
  if (is_noted && !changes_.empty() && changes_.back().offset + changes_.back().length == range.offset)
    changes_.back().length += range.length;
  else if (is_noted)
    changes_.push_back(range);
  assign(std::move(piece));
}

void PageOrigins::add(Piece piece) {
  piece.epoch = epoch_;
  change(std::move(piece));
}

void PageOrigins::set(meta::ByteRange range, Kind kind) {
  CFS_CHECK(kind != Kind::copy);
  add({.extent = {range.offset, range.length, {}}, .kind = kind});
}

void PageOrigins::set_copy(meta::Extent extent, bool may_be_zeroed) {
  add({.extent = std::move(extent), .kind = Kind::copy, .may_be_zeroed = may_be_zeroed});
}

void PageOrigins::fill_gaps(meta::ByteRange range) {
  u64 at = range.offset;
  for (const Piece& piece : in(range)) {
    set({at, piece.extent.offset - at}, Kind::file);
    at = piece.end();
  }
  set({at, range.offset + range.length - at}, Kind::file);
}

void PageOrigins::freeze(const meta::Extent& content, Kind kind) {
  for (Piece& piece : in({content.offset, content.length})) {
    if (piece.kind != Kind::file) continue;
    if (kind == Kind::copy) piece.extent = client::clip_extent(content, piece.extent.offset, piece.end());
    piece.kind = kind;
    change(std::move(piece));
  }
  if (uncached_bytes_ > kMaxUncachedBytes) evict();
}

void PageOrigins::end_invalidation(meta::ByteRange range, u64 epoch) {
  for (Piece& piece : in(range)) {
    if (!piece.is_cached || piece.epoch >= epoch) continue;
    piece.is_cached = false;
    assign(std::move(piece));
  }
  if (uncached_bytes_ > kMaxUncachedBytes) evict();
}

void PageOrigins::evict() {
  std::vector<Piece> copies = in(kAll);
  std::erase_if(copies, [](const Piece& piece) { return piece.is_cached || piece.kind != Kind::copy; });
  std::ranges::sort(copies, {}, &Piece::epoch);
  for (auto at = copies.begin(); at != copies.end() && uncached_bytes_ > kMaxUncachedBytes / 2; ++at)
    change({.extent = {at->extent.offset, at->extent.length, {}}, .kind = Kind::lost, .is_cached = false});
}

void PageOrigins::drop_uncached() {
  for (auto at = pieces_.begin(); at != pieces_.end();)
    at = !at->second.is_cached && at->second.kind == Kind::file ? erase(at) : std::next(at);
}

u64 PageOrigins::memory_bytes() const {
  return cached_bytes_ + uncached_bytes_ + kPieceBytes * pieces_.size();
}

bool PageOrigins::is_file(meta::ByteRange range) const {
  u64 next = range.offset;
  const u64 end = range.offset + range.length;
  for (auto at = first_from(next); next < end; next = (at++)->second.end())
    if (at == pieces_.end() || at->first > next || at->second.kind != Kind::file) return false;
  return true;
}

bool PageOrigins::any_cached(meta::ByteRange range) const {
  for (auto at = first_from(range.offset); at != pieces_.end() && at->first < range.offset + range.length;
       ++at)
    if (at->second.is_cached) return true;
  return false;
}

std::optional<meta::ByteRange> PageOrigins::first_of_file(meta::ByteRange range) const {
  const u64 end = range.offset + range.length;
  for (auto at = first_from(range.offset); range.length != 0 && at != pieces_.end() && at->first < end;
       ++at) {
    if (at->second.kind != Kind::file) continue;
    const u64 begin = std::max(at->first, range.offset);
    return meta::ByteRange{begin, std::min(at->second.end(), end) - begin};
  }
  return std::nullopt;
}

std::vector<Piece> PageOrigins::in(meta::ByteRange range) const {
  std::vector<Piece> out;
  const u64 end = range.offset + range.length;
  for (auto at = first_from(range.offset); range.length != 0 && at != pieces_.end() && at->first < end; ++at)
    out.push_back(clip_piece(at->second, range.offset, end));
  return out;
}

}  // namespace claudefs::access::fuse

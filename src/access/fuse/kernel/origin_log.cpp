#include "access/fuse/kernel/origin_log.h"

#include <algorithm>

#include "wire/codec.h"

namespace claudefs::access::fuse {

void OriginLog::update(client::RecordStore& records, InodeId inode, PageOrigins& origins) {
  constexpr u64 kRecordBytes = 64, kSlackBytes = 64 << 10;
  std::vector<meta::ByteRange> changes = origins.take_changes();
  if (changes.empty()) return;
  if (bytes_ > 2 * origins.memory_bytes() + kSlackBytes) {
    *this = {};
    changes = {PageOrigins::kAll};
  }
  Entry entry{inode};
  for (const meta::ByteRange range : changes) {
    if (!entries_.empty()) entry.pieces.push_back({.extent = {range.offset, range.length, {}}});
    for (PageOrigins::Piece& piece : origins.in(range))
      if (piece.kind != PageOrigins::Kind::file) entry.pieces.push_back(std::move(piece));
  }
  if (entry.pieces.empty()) return;
  const Buffer body = wire::encode(entry);
  bytes_ += kRecordBytes + body.size();
  entries_.push_back(records.put(client::RecordKind::page_origins, body));
}

}  // namespace claudefs::access::fuse

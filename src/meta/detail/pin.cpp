#include "meta/detail/pin.h"

#include "meta/detail/keys.h"
#include "meta/detail/records.h"

namespace claudefs::meta {

// Only files have content that could leave flash.
static bool is_listed(const Inode& inode) { return is_pinned(inode) && inode.type == FileType::regular; }

void note_pin(ApplyContext& context, const Inode& inode) {
  if (is_listed(inode)) context.store(pinned_key(inode.id), NumberRecord{context.hlc().value});
}

void forget_pin(ApplyContext& context, const Inode& inode) {
  if (is_listed(inode)) context.remove(pinned_key(inode.id));
}

std::vector<PinnedFile> list_pinned(const ReadContext& context, InodeId after, std::size_t most) {
  std::vector<PinnedFile> out;
  const std::string table = key_of_table(Table::pinned);
  context.scan(table, pinned_key(InodeId{after.value + 1}),
               [&](std::string_view key, std::string_view value) {
                 const auto changed = wire::decode<NumberRecord>(as_bytes(value));
                 out.push_back({InodeId{number_in(key, table.size())}, Hlc{changed ? changed->value : 0}});
                 return out.size() < most;
               });
  return out;
}

FileChunks chunks_of_file(const ReadContext& context, InodeId inode, u64 from, std::size_t most) {
  FileChunks out;
  const std::optional<Inode> file = context.load<Inode>(inode_key(inode));
  if (!file || file->nlink == 0) return out;
  context.scan(extents_key(inode, file->extent_generation),
               extent_key(inode, file->extent_generation, from + 1),
               [&](std::string_view, std::string_view value) {
                 const Result<Extent> extent = wire::decode<Extent>(as_bytes(value));
                 if (!extent) return true;
                 if (out.hashes.size() == most) {
                   out.next = extent->offset;
                   return false;
                 }
                 if (const auto* chunk = std::get_if<ChunkRef>(&extent->content))
                   out.hashes.push_back(chunk->hash);
                 return true;
               });
  return out;
}

}  // namespace claudefs::meta

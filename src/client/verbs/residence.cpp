#include "data/residence.h"
#include "client/detail/state.h"

namespace claudefs::client {

constexpr u32 kExtentsAtOnce = 4096;

Task<Result<FileResidence>> FileSystem::residence(InodeId inode, bool warm) {
  State& state = *state_;
  cluster::Router& router = state.session.router();
  FileResidence out;
  meta::GetExtentsReply page;
  meta::GetExtents ask;
  ask.inode = inode;
  ask.extents_max = kExtentsAtOnce;
  do {
    ask.length = meta::kFileSizeMax - ask.offset;
    page = co_await state.session.ask(inode.shard(), ask);
    out.pinned = (page.inode.flags & meta::kIsPinned) != 0;
    std::map<codec::ChunkHash, u64> chunks;
    for (const meta::Extent& extent : page.extents) {
      if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content))
        chunks[chunk->hash] += extent.length;
      else
        out.on_flash += extent.length;
      ask.offset = extent.offset + extent.length;
    }
    if (chunks.empty()) continue;
    data::Residence there = co_await data::find_residence(state.env, router, std::move(chunks));
    out.on_flash += there.on_flash;
    out.only_stored += there.only_stored;
    if (warm)
      out.flash_is_full =
          !co_await data::warm_content(&state.env, &router, std::move(there)) || out.flash_is_full;
  } while (page.truncated);
  co_return out;
}

}  // namespace claudefs::client

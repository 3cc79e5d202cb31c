// A mount's KernelCache on a client of a simulated cluster, with a kernel that records the notifications.
#pragma once

#include "access/fuse/kernel/cache.h"
#include "client/tests/shared_cluster.h"

namespace claudefs::client::testing {

class FakeKernel : public access::fuse::Notifier {
 public:
  explicit FakeKernel(SharedCluster::Client& at) : client(at), cache(at.node, *at.fs, *this, {}) {}

  void invalidate_attributes(InodeId inode) override { invalidated_attributes.push_back(inode); }
  Task<void> invalidate_pages(InodeId, u64 offset, u64) override {
    pages_invalidated_from.push_back(offset);
    co_await client.node.executor().sleep(pages_take);
  }
  Task<void> raise_size(InodeId, u64) override { co_return; }
  Task<void> invalidate_name(InodeId parent, std::string name) override {
    invalidated_names.emplace_back(parent, std::move(name));
    co_return;
  }

  runtime::Duration give_name(InodeId parent, const std::string& name, InodeId inode) {
    return cache.names().give(parent, name, inode);
  }
  // With the lookup that precedes it.
  Task<Result<Opened>> open_file(InodeId inode, OpenFlags flags) {
    const Opened opened = co_await client.fs->open(inode, flags);
    if (cache.lookups_of(inode) == 0) {
      cache.give_size(inode, opened.inode.size, access::fuse::SizeReply::first);
      cache.add_lookups(inode);
    }
    co_await cache.after_open(opened, flags);
    co_return opened;
  }
  Task<Result<ReadResult>> read_pages(const Opened& file, u64 offset = 0, u64 length = 64_KiB) {
    return cache.read_pages({file.inode.id, file.handle, offset}, length);
  }

  SharedCluster::Client& client;
  std::vector<InodeId> invalidated_attributes;
  std::vector<u64> pages_invalidated_from;
  std::vector<std::pair<InodeId, std::string>> invalidated_names;
  runtime::Duration pages_take{0};  // as if one were locked
  access::fuse::KernelCache cache;
};

}  // namespace claudefs::client::testing

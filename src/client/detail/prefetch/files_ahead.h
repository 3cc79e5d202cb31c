// Fetches files before a program comes to them, when it goes through a listed directory or reads files in the
// order of their creation: docs/architecture/client.md#file-prefetch. All of it is a guess: who reads asks
// again for what is missing.
#pragma once

#include <vector>

#include "base/lru.h"
#include "client/detail/delegation/delegations.h"
#include "client/detail/prefetch/file_runs.h"
#include "client/detail/prefetch/listed_page.h"
#include "client/detail/read/reader.h"

namespace claudefs::client {

class FilesAhead {
 public:
  FilesAhead(Common common, ClusterSession& session, LeaseCache& leases, OpenFiles& files,
             const Delegations& held, Reader& reader)
      : common_(common), session_(session), leases_(leases), files_(files), held_(held), reader_(reader) {}

  void listed(HandleId listing, const std::vector<DirectoryEntry>& entries);
  // A program will probably list this page soon. Fetches what it has wanted of the files in earlier pages.
  void listed_ahead(const meta::ReadDirectoryReply& page);
  // A program begins to read the file. If it has read others beside it, the next ones are fetched.
  void begins_to_read(const OpenFile& file);
  // A program asks for extended attributes. From the second file of a page on, the lease cache learns the
  // access control lists of its files, and which of them have no other attributes.
  Task<void> asks_for_xattrs(InodeId inode);
  // A program wants attributes that are not known. If it goes through a page whose files another client has
  // written, this asks for them together with those of the next files, and returns true.
  Task<bool> misses_attributes(InodeId inode);
  // The lease cache learns the attributes. This does not wait for a shard that is slow.
  Task<void> get_attributes(std::vector<InodeId> inodes);

 private:
  std::vector<InodeId> next_in(ListedPage* page, InodeId file);
  bool fetch_known(InodeId file);
  void prefetch_cold(const ListedPage& page, u64 file_size);
  Task<void> prefetch_from_store(InodeId file, u64 bytes);
  struct Asking {
    explicit Asking(runtime::Executor& executor) : done(executor) {}
    std::size_t left = 0;  // questions that are not answered
    runtime::Event done;
  };
  // Asks each shard for its files, in the background.
  std::shared_ptr<Asking> ask(const std::vector<InodeId>& inodes, u64 content_up_to);
  Task<void> ask_shard(ShardId shard, std::vector<InodeId> inodes, u64 content_up_to,
                       std::shared_ptr<Asking> asking);
  Task<void> ask_with_recall(InodeId inode, std::shared_ptr<Asking> asking);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  OpenFiles& files_;
  const Delegations& held_;
  Reader& reader_;
  ListedPages pages_;
  FileRuns runs_;  // for files that are in no page
  InodeId last_read_{};
  Lru<InodeId, bool> cold_prefetched_{256};  // and not read yet
  bool last_was_ahead_ = false;
  std::size_t window_ = 0;  // so many files of a page may be fetched and not read yet
  // For so many files listed_ahead() may fetch the content, and the extended attributes. Programs earn this
  // by asking for such things, so a program that only lists causes next to nothing.
  std::size_t content_credit_ = 0, xattr_credit_ = 0;
};

}  // namespace claudefs::client

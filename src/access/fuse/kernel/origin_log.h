// A file's page origins in the records that outlast a crash: docs/architecture/crash-recovery.md#records.
#pragma once

#include <vector>

#include "access/fuse/kernel/page_origins.h"
#include "client/record_store.h"

namespace claudefs::access::fuse {

// Adding its entries in order, to origins that are all of Kind::file, restores the origins.
class OriginLog {
 public:
  struct Entry {
    InodeId inode{};
    std::vector<PageOrigins::Piece> pieces = {};
    static auto fields(auto& self) { return field_list(self.inode, self.pieces); }
  };
  // Appends what has changed. The log is rewritten when it exceeds twice the origins.
  void update(client::RecordStore& records, InodeId inode, PageOrigins& origins);

 private:
  std::vector<client::Record> entries_;
  u64 bytes_ = 0;
};

}  // namespace claudefs::access::fuse

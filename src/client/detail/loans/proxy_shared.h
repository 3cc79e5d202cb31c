// What a ProxyHost shares with its proxies.
#pragma once

#include <atomic>

#include "client/detail/loans/loan_table.h"
#include "client/file_system.h"

namespace claudefs::client {

// An answer that holds while all loans of its basis do. Its uses need no bookkeeping, so they are not logged.
struct LentAnswer {
  enum class Kind : u8 { directory, subdirectory, xattr };
  Kind kind = Kind::directory;
  InodeId inode{};
  std::string name;  // of the subdirectory or extended attribute
  std::vector<std::shared_ptr<const Loan>> basis;
  Inode attributes;
  std::optional<Buffer> value;  // none: the extended attribute is not set

  static u64 key_of(Kind kind, InodeId inode, const std::string& name) {
    return LoanTable::key_of(inode, name) + static_cast<u64>(kind);
  }
  u64 key() const { return key_of(kind, inode, name); }
  u64 memory() const { return 2 * sizeof(*this) + name.size() + (value ? value->size() : 0); }
};

struct ProxyShared {
  static constexpr u32 kOpen = 1;  // a Requester::operation

  FileSystem* files = nullptr;  // only the main reactor may use it
  InodeId root{};
  bool squashes_root = false;
  std::shared_ptr<LoanTable> loans;
  LoanTable::Index<const LentAnswer> answers;
  std::atomic<bool> is_lending = false;
};

}  // namespace claudefs::client

// Answers the kernel's requests from loans (client/loans.h), on a further reactor.
#pragma once

#include "access/fuse/detail/request.h"
#include "access/fuse/session.h"
#include "client/loans.h"

namespace claudefs::access::fuse::detail {

struct LoanAccess {  // immutable
  std::shared_ptr<client::LoanTable> table;
  InodeId root{};
  runtime::Duration entry_valid{}, attributes_valid{};
  u32 io_bytes_max = 0;
  std::function<bool(u32 uid)> speaks_for;
};

class LentRequests {
 public:
  LentRequests(runtime::Env& env, std::shared_ptr<const LoanAccess> access)
      : env_(env), access_(std::move(access)), borrower_(env, access_->table) {}

  struct Answer {
    std::vector<Buffer> packet;
    u64 node = 0;
    u32 opcode = 0;
    u64 handle = 0;
    // The request that takes back what this answer gives, if the kernel does not get it. May be empty.
    Buffer undo(u64 unique) const;
  };
  // Nothing: the main reactor must serve it.
  runtime::Task<std::optional<Answer>> answer(Buffer packet);

 private:
  std::optional<Answer> answer_at_once(const Request& request, const client::Requester& by);

  runtime::Env& env_;
  std::shared_ptr<const LoanAccess> access_;
  client::Borrower borrower_;
};

}  // namespace claudefs::access::fuse::detail

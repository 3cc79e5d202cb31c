// NFSACL version 3, which Linux and Solaris have beside NFS 3: POSIX access control lists as getfacl and
// setfacl know them. No RFC describes it; clients find it at the port of NFS.
#pragma once

#include "access/nfs/detail/posix_lists.h"

namespace claudefs::access::nfs::v3 {

// Reads a list that a client sends. Errors: invalid_argument, too_big
Result<meta::Acl> read_sent_list(XdrReader& in);

class AclProgram final : public Program {
 public:
  explicit AclProgram(detail::Context& context) : context_(context) {}
  u32 number() const override { return 100227; }
  u32 version() const override { return 3; }
  runtime::Task<Answer> answer(Call call) override;

 private:
  runtime::Task<Answer> answer_now(Call call, bool* is_for_later);

  detail::Context& context_;
};

}  // namespace claudefs::access::nfs::v3

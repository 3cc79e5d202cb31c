// MOUNT version 3 (RFC 1813, appendix I): gives clients the file handle of an export.
#pragma once

#include "access/nfs/detail/context.h"

namespace claudefs::access::nfs::detail {

class MountProgram final : public Program {
 public:
  explicit MountProgram(Context& context) : context_(context) {}
  u32 number() const override { return 100005; }
  u32 version() const override { return 3; }
  Task<Answer> answer(Call call) override;

 private:
  Task<Answer> mount(Call call) const;
  struct Mounted {
    Buffer handle;
    std::vector<u32> flavors;
    static auto fields(auto& self) { return field_list(self.handle, self.flavors); }
  };
  Task<Result<Mounted>> find(std::string path, const Call& call) const;
  Answer list() const;

  Context& context_;
};

}  // namespace claudefs::access::nfs::detail

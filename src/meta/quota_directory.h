// Counts what is in a directory that gets its first quota, while it is in use. docs/architecture/quotas.md.
#pragma once

#include "meta/quota.h"

namespace claudefs::meta {

struct CountDirectoryReply {
  bool done = false;
  QuotaUse counted;
  // Number of files that had several names when they were counted. Some of the names may be outside of the
  // directory.
  u64 linked = 0;
  static auto fields(auto& self) { return field_list(self.done, self.counted, self.linked); }
};
// Send this to the subject's home again until it is done; only then can limits be set. After the first call
// the directory pays for what is made in it, and counting goes on even if nobody asks. not_directory, stale.
struct CountDirectory {
  static constexpr u16 kKind = 0x0193;
  using Reply = CountDirectoryReply;
  QuotaSubject subject;
  static auto fields(auto& self) { return field_list(self.subject); }
};

}  // namespace claudefs::meta

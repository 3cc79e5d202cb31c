// How much of files lies on flash: `claudefs where`, `pin` and `warm` ask the process behind a mount.
#pragma once

#include <string>
#include <vector>

#include "client/file_system.h"

namespace claudefs::manage {

struct FlashQuestion {
  std::vector<std::string> paths;  // from the root of the volume; empty: the question is another one
  bool warm = false;               // and bring back what lies only in the object store
  static auto fields(auto& self) { return field_list(self.paths, self.warm); }
};
struct FlashAnswer {
  struct File {
    Errc code = Errc::ok;  // if not: `error` says why, and the rest means nothing
    std::string error;
    u64 on_flash = 0, only_stored = 0;  // bytes
    bool pinned = false;
    bool flash_is_full = false;  // it cannot come back now
    static auto fields(auto& self) {
      return field_list(self.code, self.error, self.on_flash, self.only_stored, self.pinned,
                        self.flash_is_full);
    }
  };
  std::vector<File> files;  // in the order of the question
  static auto fields(auto& self) { return field_list(self.files); }
};
// The servers check whether `caller` may come to the files.
runtime::Task<FlashAnswer> answer_flash(runtime::Env& env, client::FileSystem& files, client::Caller caller,
                                        FlashQuestion question);

}  // namespace claudefs::manage

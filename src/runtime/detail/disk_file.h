// One open file.
#pragma once

#include "runtime/detail/descriptor.h"
#include "runtime/detail/disk_ring.h"
#include "runtime/direct_file.h"
#include "runtime/shared_file.h"

namespace claudefs::runtime::detail {

class UringFile final : public File, public DirectFile, public ShareableFile {
 public:
  // An open file, without a reactor.
  struct Opened {
    std::shared_ptr<const Descriptor> file;
    std::string path;
  };
  UringFile(DiskRing& ring, Descriptor file, std::string path)
      : state_(new State{ring,
                         ring.loop,
                         ring.offload,
                         std::make_shared<const Descriptor>(std::move(file)),
                         std::move(path),
                         {}}) {}
  // It uses that descriptor only.
  UringFile(DiskRing& ring, const Opened& opened)
      : state_(new State{ring, ring.loop, ring.offload, opened.file, opened.path, {}, true, false}) {}
  Opened opened() const { return {state_->file, state_->path}; }
  SharedFilePtr share() override;
  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override;
  Task<Result<void>> write_at(u64 offset, std::vector<Buffer> pieces) override;
  Task<Result<void>> flush() override;
  Task<Result<void>> flush_and_drop_cache() override;
  Task<Result<void>> write_durably_at(u64 offset, std::vector<Buffer> pieces) override;
  Task<Result<void>> allocate(u64 size) override;
  Task<Result<void>> truncate(u64 size) override;
  Task<Result<u64>> size() override;
  Task<Result<void>> go_direct() override;
  Task<Result<void>> discard(u64 offset, u64 length) override;
  Task<Result<void>> allocate_range(u64 offset, u64 length) override;
  Task<Result<void>> punch_hole(u64 offset, u64 length) override;
  Task<Result<bool>> is_at_its_path() override;
  int descriptor() const { return state_->file->get(); }

 private:
  // Shared with the tasks under way, so that the descriptor outlives them.
  struct State {
    DiskRing& ring;
    UringLoop& loop;
    Offload& offload;
    std::shared_ptr<const Descriptor> file;
    std::string path;
    Descriptor direct;  // the same file, opened to bypass the page cache
    bool direct_tried = false;
    bool reads_past_cache = true;  // false if `file` itself does, or if the file system cannot
  };
  using Shared = std::shared_ptr<State>;
  static Task<Result<std::size_t>> do_read(Shared state, u64 offset, MutableByteSpan into);
  static Task<Result<std::size_t>> read_past_cache(Shared state, u64 offset, MutableByteSpan into);
  static Task<Result<void>> write_plainly(Shared state, u64 offset, std::vector<Buffer> pieces);
  static Task<Result<std::size_t>> write_past_cache(Shared state, u64 offset, std::vector<Buffer> pieces);
  // The first `begun` bytes are written already.
  static Task<Result<void>> do_write(Shared state, u64 offset, std::vector<Buffer> pieces, int flags,
                                     std::size_t begun = 0);
  static Task<Result<void>> write_durably(Shared state, u64 offset, std::vector<Buffer> pieces);
  // Returns another descriptor of the file that bypasses the page cache, or a negative errno.
  static Task<int> reopen_direct(Shared state, int access);
  static Task<void> open_direct(Shared state);
  static Task<Result<void>> do_flush(Shared state);
  static Task<Result<void>> do_flush_and_drop_cache(Shared state);
  static Task<Result<void>> do_allocate(Shared state, u64 offset, u64 length);
  static Task<Result<void>> do_punch_hole(Shared state, u64 offset, u64 length);
  static Task<Result<bool>> do_is_at_its_path(Shared state);
  static Task<Result<void>> do_truncate(Shared state, u64 size);
  static Task<Result<u64>> do_size(Shared state);
  static Task<Result<void>> do_go_direct(Shared state);
  static Task<Result<void>> do_discard(Shared state, u64 offset, u64 length);
  Shared state_;
};

}  // namespace claudefs::runtime::detail

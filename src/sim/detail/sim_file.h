// An open file of a simulated disk.
#pragma once

#include "runtime/direct_file.h"
#include "runtime/shared_file.h"
#include "sim/detail/sim_disk.h"

namespace claudefs::sim {

class SimFile final : public runtime::File, public runtime::DirectFile, public runtime::ShareableFile {
 public:
  SimFile(Node& node, SimDisk& disk, std::shared_ptr<SimInode> inode, std::string path, bool writable)
      : state_(new State{node, disk, std::move(inode), std::move(path), writable}) {}
  runtime::Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override;
  runtime::Task<Result<void>> write_at(u64 offset, std::vector<Buffer> pieces) override;
  runtime::Task<Result<void>> flush() override;
  runtime::Task<Result<void>> flush_and_drop_cache() override;
  runtime::Task<Result<void>> allocate(u64 size) override;
  runtime::Task<Result<void>> truncate(u64 size) override;
  runtime::Task<Result<u64>> size() override;
  runtime::Task<Result<void>> go_direct() override;
  runtime::Task<Result<void>> discard(u64 offset, u64 length) override;
  runtime::Task<Result<void>> allocate_range(u64 offset, u64 length) override;
  runtime::Task<Result<void>> punch_hole(u64 offset, u64 length) override;
  runtime::Task<Result<bool>> is_at_its_path() override;
  runtime::SharedFilePtr share() override;

 private:
  class ForAllReactors;
  struct State {
    Node& node;
    SimDisk& disk;
    std::shared_ptr<SimInode> inode;
    std::string path;
    bool writable;
    bool direct = false;
    const FaultOptions& faults() const { return node.disk_faults(); }
    Result<void> check_space(u64 offset, u64 end) const;  // for this range to be allocated
    u64 other_place(u64 offset, u64 length);              // in this file, for a misdirected write
  };
  using Shared = std::shared_ptr<State>;
  static runtime::Task<Result<std::size_t>> do_read(Shared state, u64 offset, MutableByteSpan into);
  static runtime::Task<Result<void>> do_write(Shared state, u64 offset, std::vector<Buffer> pieces);
  static runtime::Task<Result<void>> do_flush(Shared state);
  static runtime::Task<Result<void>> do_flush_and_drop_cache(Shared state);
  static runtime::Task<Result<void>> do_resize(Shared state, u64 size, bool may_shrink);
  static runtime::Task<Result<u64>> do_size(Shared state);
  static runtime::Task<Result<void>> do_go_direct(Shared state);
  static runtime::Task<Result<void>> do_discard(Shared state, u64 offset, u64 length);
  static runtime::Task<Result<void>> do_allocate_range(Shared state, u64 offset, u64 length);
  static runtime::Task<Result<void>> do_punch_hole(Shared state, u64 offset, u64 length);
  static runtime::Task<Result<bool>> do_is_at_its_path(Shared state);
  Shared state_;
};

}  // namespace claudefs::sim

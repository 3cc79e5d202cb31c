#include "client/detail/snapshots/write_through.h"

#include "base/mutant.h"
#include "client/detail/recovery/records.h"

namespace claudefs::client {

// Requests of several nodes may overtake each other, so one that has ended does not begin again.
void WriteThroughWindows::begin(meta::SnapshotRef ref, runtime::Instant until) {
  Window& window = windows_[ref.volume];
  if (window.id > ref.id || (window.id == ref.id && !window.until)) return;
  window = {ref.id, until};
  if (recorder_ && !CFS_MUTANT(recovery_forgets_snapshot))
    recorder_.set(RecordKind::write_through, ref.volume.value, wire::encode(SavedWindow{ref, until.ns}));
}

void WriteThroughWindows::end(meta::SnapshotRef ref) {
  Window& window = windows_[ref.volume];
  if (window.id > ref.id) return;
  window = {ref.id, std::nullopt};
  recorder_.erase(RecordKind::write_through, ref.volume.value);
}

}  // namespace claudefs::client

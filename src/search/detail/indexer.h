// Keeps one volume's index up to date, from its construction until stop().
#pragma once

#include "search/detail/collector.h"
#include "search/service.h"

namespace claudefs::search {

class Indexer {
 public:
  // `workers` limits the node's concurrent merges.
  Indexer(feed::Source source, const ServiceOptions& options, runtime::Semaphore& workers);
  void stop();

  struct Version {
    std::shared_ptr<const Manifest> manifest;  // its files stay while this is held
    i64 as_of_ns = 0;
  };
  // Waits for the first version, or with `fresh` for an update that begins after this call.
  Task<Result<Version>> version(bool fresh);
  // Waits until the index has the access times of all reads that the shards know now.
  Task<Result<void>> refresh_atimes();
  const std::string& directory() const { return directory_; }
  u64 scanned() const { return scanned_ + sweep_.entries; }

 private:
  Task<void> run();
  Task<Result<void>> update();
  void begin_sweep_if_due();
  Task<Result<void>> collect_and_merge(std::optional<feed::Cursor> from, feed::Cursor acknowledged);
  Task<Result<void>> remove_old_generations();

  const feed::Source source_;
  const ServiceOptions& options_;
  runtime::Semaphore& workers_;
  const std::string directory_;
  Version current_;
  struct Retired {
    std::shared_ptr<const Manifest> manifest;
    runtime::Instant at;
  };
  std::map<std::string, Retired> retired_;  // by the name of its directory
  bool must_rebuild_ = false;
  u64 scanned_ = 0;
  AtimeSweep sweep_;
  runtime::Instant next_sweep_{};
  u64 sweeps_begun_ = 0, sweeps_ended_ = 0;  // a scan counts as one
  u64 begun_ = 0, ended_ = 0, wanted_ = 0;   // updates
  Result<void> outcome_;                     // of the last
  runtime::Condition changed_;
  std::optional<runtime::Scope> scope_;
};

inline std::string index_name(VolumeId volume) { return fmt::format("volume-{}", volume.value); }

}  // namespace claudefs::search

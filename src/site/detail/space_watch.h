// Decides when recovery points give way to writes: docs/architecture/recovery-points.md#a-full-cluster.
#pragma once

#include <optional>

#include "cluster/shard_call.h"

namespace claudefs::site {

class SpaceWatch {
 public:
  // Call it every few seconds.
  runtime::Task<Result<void>> observe(runtime::Env* env, cluster::Router* router, cluster::ClusterMap map);
  void note_refusal(runtime::Instant now);  // the agent could not store content
  void forget_refusals();                   // all of the other site's content has fitted
  bool keeps_refusing(runtime::Instant now) const { return now < refused_until_; }
  // Rises each time that the cluster has stayed full, and neither the trash nor the object store has helped.
  u64 demands() const { return demands_; }
  bool is_stalled() const { return is_stalled_; }  // the last look has raised demands()

 private:
  struct Relief {
    u64 trashed_bytes = 0, evicted_bytes = 0;
  };

  bool is_stalled_ = false;
  u64 demands_ = 0;
  std::optional<Relief> before_;
  std::optional<runtime::Instant> first_refusal_;
  runtime::Instant next_look_{}, last_refusal_{}, refused_until_{};
};

}  // namespace claudefs::site

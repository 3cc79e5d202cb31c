// The services of all reactors of a node, as the main reactor sees them: docs/architecture/reactors.md.
#pragma once

#include "node/reactor_services.h"

namespace claudefs::node {

// Call it on the main reactor, in the order of its methods. Without destroy(), its destruction is a crash.
class Partitions {
 public:
  // Creates the main reactor's services.
  Partitions(NodeReactors& reactors, ReactorServices::Parts parts);
  ~Partitions();
  Partitions(const Partitions&) = delete;
  Partitions& operator=(const Partitions&) = delete;

  // Creates those of the other reactors, and opens all shards. No operation may be registered meanwhile.
  runtime::Task<Result<void>> open();
  void start();
  runtime::Task<Result<void>> checkpoint();  // of all shards
  runtime::Task<void> begin_to_stop();
  runtime::Task<void> stop();
  runtime::Task<void> destroy();  // after the Raft host has stopped

  ReactorServices& main() const { return *all_.front(); }
  // Only that shard's reactor may use the result, or a simulation from outside.
  ReactorServices& of(ShardId shard) const;
  ShardsStatus status(bool with_level = false) const;
  std::size_t shards_led() const;
  // The other reactors' parts are those of the last refresh_report(), which waits only briefly for them.
  ShardsReport report() const;
  runtime::Task<void> refresh_report();

 private:
  std::shared_ptr<const NodeNews> news() const;
  runtime::Task<void> send_news();
  runtime::Task<void> refresh_report_of(unsigned index);
  runtime::IoReactor& reactor(unsigned index) const;
  // Runs it on every reactor that has services.
  runtime::Task<Result<void>> on_each(runtime::Task<Result<void>> (*step)(ReactorServices*));

  NodeReactors& reactors_;
  const ReactorServices::Parts parts_;
  std::vector<std::unique_ptr<ReactorServices>> all_;  // by reactor; null before open() and after destroy()
  std::vector<runtime::Published<ShardsStatus>> statuses_;  // of the further reactors
  std::map<unsigned, ShardsReport> reports_;                // the same
  std::optional<runtime::Scope> sending_;
};

}  // namespace claudefs::node

// Measures a node's disk and object store latency, for `claudefs why` and the metrics. It times the I/O that
// the node does anyway, and adds none. docs/formats/activity.md
#pragma once

#include <array>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "admin/describe.h"
#include "admin/histogram.h"
#include "net/rpc.h"
#include "runtime/http.h"
#include "runtime/thread_lock.h"
#include "runtime/trace.h"

namespace claudefs::admin {

class MetricSet;

struct RecentLatency {
  u64 median_us = 0;   // 0: too few recent operations
  u64 stalled_us = 0;  // for how long operations have been pending without any completing
  static auto fields(auto& self) { return field_list(self.median_us, self.stalled_us); }
};
struct DiskLatency {
  std::string directory;
  RecentLatency read, flush;
  static auto fields(auto& self) { return field_list(self.directory, self.read, self.flush); }
};
struct IoLatency {
  std::vector<DiskLatency> disks;
  RecentLatency store;
  std::vector<RecentLatency> writes;  // for each of `disks`; empty before 0.4.0
  static auto fields(auto& self) { return field_list(self.disks, self.store, self.writes); }
  RecentLatency write(std::size_t disk) const {
    return disk < writes.size() ? writes[disk] : RecentLatency{};
  }
};
struct GetIoLatency {
  static constexpr u16 kMethod = 0x0262;
  using Reply = IoLatency;
  static auto fields(auto&) { return field_list(); }
};

// One kind of operation on one device. Each reactor records in its own lane.
class LatencyWindow {
 public:
  LatencyWindow(runtime::Executor& executor, runtime::Duration max_age, unsigned reactors = 1)
      : executor_(executor), max_age_(max_age), lanes_(reactors) {}

  template <class T>
  runtime::Task<Result<T>> time(runtime::Task<Result<T>> operation, std::string_view name = "I/O") {
    return time_on(0, &executor_, std::move(operation), name);
  }
  template <class T>
  runtime::Task<Result<T>> time_on(unsigned reactor, runtime::Executor* executor,
                                   runtime::Task<Result<T>> operation, std::string_view name) {
    const runtime::Span span(name);
    const runtime::Instant began = executor->now();
    const Pending pending(lanes_[reactor], began);
    Result<T> result = co_await std::move(operation).result();
    lanes_[reactor].record(began, executor->now());
    co_return result;
  }
  RecentLatency recent() const;
  Histogram histogram() const;

 private:
  struct Sample {
    runtime::Instant ended;
    runtime::Duration latency;
  };
  struct Lane {
    void record(runtime::Instant began, runtime::Instant now);
    mutable runtime::ThreadLock lock;
    Histogram histogram;
    std::array<Sample, 15> samples{};
    u64 count = 0;
    u64 pending = 0;
    runtime::Instant progress{};
  };
  struct Pending {  // an operation may be abandoned
    Lane& lane;
    Pending(Lane& of, runtime::Instant now);
    ~Pending();
  };

  runtime::Executor& executor_;
  const runtime::Duration max_age_;
  std::vector<Lane> lanes_;
};

// Outlives the node, its files and its HTTP clients.
class IoMonitor {
 public:
  // `directories` are the node's devices: directories or raw devices.
  IoMonitor(runtime::Env& env, const std::vector<std::string>& directories);
  ~IoMonitor();

  runtime::Env& env();  // the same environment, but I/O on these devices is timed
  std::unique_ptr<runtime::Http> timed(std::unique_ptr<runtime::Http> store_client);

  IoLatency recent() const;
  void register_methods(net::MethodTable& methods);
  void collect(const std::vector<Device>& devices, MetricSet& set) const;

  struct DiskWindows {
    std::string directory;
    LatencyWindow read, write, flush;
  };

 private:
  std::deque<DiskWindows> disks_;
  LatencyWindow store_;
  std::unique_ptr<runtime::Env> env_;
};

}  // namespace claudefs::admin

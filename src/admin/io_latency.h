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
  static auto fields(auto& self) { return field_list(self.disks, self.store); }
};
struct GetIoLatency {
  static constexpr u16 kMethod = 0x0262;
  using Reply = IoLatency;
  static auto fields(auto&) { return field_list(); }
};

// One kind of operation on one device.
class LatencyWindow {
 public:
  LatencyWindow(runtime::Executor& executor, runtime::Duration max_age)
      : executor_(executor), max_age_(max_age) {}

  template <class T>
  runtime::Task<Result<T>> time(runtime::Task<Result<T>> operation, std::string_view name = "I/O") {
    const runtime::Span span(name);
    const runtime::Instant began = executor_.now();
    Pending pending(*this, began);
    Result<T> result = co_await std::move(operation).result();
    record(began);
    co_return result;
  }
  RecentLatency recent() const;
  const Histogram& histogram() const { return histogram_; }

 private:
  struct Pending {  // an operation may be abandoned
    LatencyWindow& window;
    Pending(LatencyWindow& of, runtime::Instant now) : window(of) {
      if (window.pending_++ == 0) window.progress_ = now;
    }
    ~Pending() { --window.pending_; }
  };
  struct Sample {
    runtime::Instant ended;
    runtime::Duration latency;
  };
  void record(runtime::Instant began);

  runtime::Executor& executor_;
  const runtime::Duration max_age_;
  Histogram histogram_;
  std::array<Sample, 15> samples_{};
  u64 count_ = 0;
  u64 pending_ = 0;
  runtime::Instant progress_{};
};

// Outlives the node, its files and its HTTP clients.
class IoMonitor {
 public:
  // `directories` are the node's devices: directories or raw devices.
  IoMonitor(runtime::Env& env, const std::vector<std::string>& directories);
  ~IoMonitor();

  runtime::Env& env();  // the same environment, but reads and flushes on these devices are timed
  std::unique_ptr<runtime::Http> timed(std::unique_ptr<runtime::Http> store_client);

  IoLatency recent() const;
  void register_methods(net::MethodTable& methods);
  void collect(const std::vector<Device>& devices, MetricSet& set) const;

  struct DiskWindows {
    std::string directory;
    LatencyWindow read, flush;
  };

 private:
  std::deque<DiskWindows> disks_;
  LatencyWindow store_;
  std::unique_ptr<runtime::Env> env_;
};

}  // namespace claudefs::admin

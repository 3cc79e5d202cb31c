#include "admin/io_latency.h"

#include <algorithm>

#include "admin/metrics.h"
#include "runtime/block_device.h"
#include "runtime/direct_file.h"
#include "runtime/layered_env.h"
#include "runtime/reactors.h"
#include "runtime/shared_file.h"

namespace claudefs::admin {
using runtime::Task;
namespace {

constexpr runtime::Duration kDiskWindow = std::chrono::seconds(30);
constexpr runtime::Duration kStoreWindow = std::chrono::minutes(3);  // an idle cluster uploads every 40 s
constexpr std::size_t kMinSamples = 3;
constexpr std::size_t kMaxTimedRequestBytes = 1 << 20;  // larger requests measure bandwidth, not latency

u64 microseconds_of(runtime::Duration time) { return static_cast<u64>(time.count() / 1000); }

template <class T>
Task<Result<T>> time_in(LatencyWindow& window, runtime::Env& env, Task<Result<T>> operation,
                        std::string_view name) {
  return window.time_on(runtime::reactors_of(env).own_index(), &env.executor(), std::move(operation), name);
}

class TimedSharedFile final : public runtime::SharedFile {
 public:
  TimedSharedFile(runtime::SharedFilePtr file, IoMonitor::DiskWindows& disk)
      : file_(std::move(file)), disk_(disk) {}
  Task<Result<std::size_t>> read_at(runtime::Env& env, u64 offset, MutableByteSpan into) const override {
    return time_in(disk_.read, env, file_->read_at(env, offset, into), "disk read");
  }

 private:
  const runtime::SharedFilePtr file_;
  IoMonitor::DiskWindows& disk_;
};

// Buffered writes are not timed: they end in the page cache, and the flush takes their time.
class TimedFile : public runtime::File {
 public:
  TimedFile(runtime::Env& env, std::unique_ptr<runtime::File> file, IoMonitor::DiskWindows& disk)
      : env_(env), file_(std::move(file)), disk_(disk) {}
  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override {
    return time_in(disk_.read, env_, file_->read_at(offset, into), "disk read");
  }
  Task<Result<void>> write_at(u64 offset, std::vector<Buffer> pieces) override {
    Task<Result<void>> write = file_->write_at(offset, std::move(pieces));
    if (!is_direct_) return write;
    return time_in(disk_.write, env_, std::move(write), "disk write");
  }
  Task<Result<void>> flush() override { return time_in(disk_.flush, env_, file_->flush(), "disk flush"); }
  Task<Result<void>> flush_and_drop_cache() override { return file_->flush_and_drop_cache(); }
  Task<Result<void>> write_durably_at(u64 offset, std::vector<Buffer> pieces) override {
    return time_in(disk_.flush, env_, file_->write_durably_at(offset, std::move(pieces)), "disk write");
  }
  Task<Result<void>> allocate(u64 size) override { return file_->allocate(size); }
  Task<Result<void>> truncate(u64 size) override { return file_->truncate(size); }
  Task<Result<u64>> size() override { return file_->size(); }

 protected:
  runtime::Env& env_;
  const std::unique_ptr<runtime::File> file_;
  IoMonitor::DiskWindows& disk_;
  bool is_direct_ = false;
};

class TimedDirectFile : public TimedFile, public runtime::DirectFile, public runtime::ShareableFile {
 public:
  using TimedFile::TimedFile;
  Task<Result<void>> go_direct() override {
    co_await direct().go_direct();
    is_direct_ = true;
    co_return Result<void>();
  }
  Task<Result<void>> discard(u64 offset, u64 length) override { return direct().discard(offset, length); }
  Task<Result<void>> allocate_range(u64 offset, u64 length) override {
    return direct().allocate_range(offset, length);
  }
  Task<Result<void>> punch_hole(u64 offset, u64 length) override {
    return direct().punch_hole(offset, length);
  }
  Task<Result<bool>> is_at_its_path() override { return direct().is_at_its_path(); }
  runtime::SharedFilePtr share() override {
    runtime::SharedFilePtr shared = runtime::share(*file_);
    return shared ? std::make_shared<TimedSharedFile>(std::move(shared), disk_) : nullptr;
  }

 private:
  runtime::DirectFile& direct() { return dynamic_cast<runtime::DirectFile&>(*file_); }
};

class TimedBlockDevice final : public TimedDirectFile, public runtime::BlockDevice {
 public:
  using TimedDirectFile::TimedDirectFile;
  Limits limits() const override { return device_.limits(); }
  Task<Result<void>> write(u64 offset, std::vector<Buffer> pieces, WriteOptions options) override {
    return time_in(disk_.write, env_, device_.write(offset, std::move(pieces), options), "disk write");
  }
  Task<Result<void>> write_atomically(u64 offset, Buffer bytes) override {
    return time_in(disk_.flush, env_, device_.write_atomically(offset, std::move(bytes)), "disk write");
  }
  Task<Result<std::vector<runtime::Zone>>> zones() override { return device_.zones(); }
  Task<Result<u64>> append(u64 zone_start, std::vector<Buffer> pieces, runtime::Lifetime lifetime) override {
    return time_in(disk_.write, env_, device_.append(zone_start, std::move(pieces), lifetime), "disk write");
  }
  Task<Result<void>> manage_zone(u64 zone_start, runtime::ZoneAction action) override {
    return device_.manage_zone(zone_start, action);
  }

 private:
  runtime::BlockDevice& device_ = dynamic_cast<runtime::BlockDevice&>(*file_);
};

class TimedEnv final : public runtime::Env,
                       public runtime::Disk,
                       public runtime::BlockDevices,
                       public runtime::LayeredEnv {
 public:
  TimedEnv(runtime::Env& env, std::deque<IoMonitor::DiskWindows>& disks) : env_(env), disks_(disks) {}
  runtime::Executor& executor() override { return env_.executor(); }
  runtime::Random& random() override { return env_.random(); }
  runtime::Offload& offload() override { return env_.offload(); }
  runtime::Network& network() override { return env_.network(); }
  runtime::Disk& disk() override { return *this; }
  runtime::Env& layer_over(runtime::IoReactor& reactor) override {
    return *layers_.emplace_back(std::make_unique<TimedEnv>(reactor.env(), disks_));
  }
  void disable(runtime::DeviceFeatures features) override { devices().disable(features); }
  const runtime::DeviceStatus* status(const std::string& path) const override {
    return devices().status(path);
  }

 private:
  runtime::BlockDevices& devices() const { return dynamic_cast<runtime::BlockDevices&>(env_.disk()); }
  // One device may be mounted below another, so the longest match counts.
  IoMonitor::DiskWindows* disk_of(std::string_view path) {
    IoMonitor::DiskWindows* best = nullptr;
    for (IoMonitor::DiskWindows& disk : disks_) {
      const std::size_t size = disk.directory.size();
      const bool contains = path.starts_with(disk.directory) &&
                            (path.size() == size || path[size] == '/' || disk.directory.ends_with('/'));
      if (contains && (best == nullptr || size > best->directory.size())) best = &disk;
    }
    return best;
  }
  Task<Result<std::unique_ptr<runtime::File>>> open(std::string path, runtime::OpenMode mode) override {
    IoMonitor::DiskWindows* const disk = disk_of(path);
    std::unique_ptr<runtime::File> file = co_await env_.disk().open(std::move(path), mode);
    if (disk == nullptr) co_return std::move(file);
    if (dynamic_cast<runtime::BlockDevice*>(file.get()) != nullptr)
      co_return std::make_unique<TimedBlockDevice>(env_, std::move(file), *disk);
    if (dynamic_cast<runtime::DirectFile*>(file.get()) != nullptr)
      co_return std::make_unique<TimedDirectFile>(env_, std::move(file), *disk);
    co_return std::make_unique<TimedFile>(env_, std::move(file), *disk);
  }
  Task<Result<void>> remove(std::string path) override { return env_.disk().remove(std::move(path)); }
  Task<Result<void>> rename(std::string from, std::string to) override {
    return env_.disk().rename(std::move(from), std::move(to));
  }
  Task<Result<void>> make_directory(std::string path) override {
    return env_.disk().make_directory(std::move(path));
  }
  Task<Result<std::vector<std::string>>> list(std::string path) override {
    return env_.disk().list(std::move(path));
  }
  Task<Result<void>> sync_directory(std::string path) override {
    return env_.disk().sync_directory(std::move(path));
  }
  Task<Result<runtime::DiskSpace>> space(std::string path) override {
    return env_.disk().space(std::move(path));
  }

  runtime::Env& env_;
  std::deque<IoMonitor::DiskWindows>& disks_;
  std::vector<std::unique_ptr<TimedEnv>> layers_;
};

class TimedHttp final : public runtime::Http {
 public:
  TimedHttp(std::unique_ptr<runtime::Http> http, LatencyWindow& window)
      : http_(std::move(http)), window_(window) {}
  Task<Result<runtime::HttpReply>> send(runtime::HttpRequest request) override {
    std::size_t bytes = 0;
    for (const Buffer& piece : request.body) bytes += piece.size();
    if (std::max(bytes, request.reply_most) > kMaxTimedRequestBytes) return http_->send(std::move(request));
    return window_.time(http_->send(std::move(request)), "object store");
  }

 private:
  const std::unique_ptr<runtime::Http> http_;
  LatencyWindow& window_;
};

Task<Result<net::TypedReply<IoLatency>>> reply_with_latency(IoLatency latency) {
  co_return net::TypedReply<IoLatency>{std::move(latency), {}};
}

}  // namespace

LatencyWindow::Pending::Pending(Lane& of, runtime::Instant now) : lane(of) {
  const std::lock_guard lock(lane.lock);
  if (lane.pending++ == 0) lane.progress = now;
}

LatencyWindow::Pending::~Pending() {
  const std::lock_guard lock(lane.lock);
  --lane.pending;
}

void LatencyWindow::Lane::record(runtime::Instant began, runtime::Instant now) {
  const std::lock_guard held(lock);
  progress = now;
  histogram.record(now - began);
  samples[count++ % samples.size()] = {now, now - began};
}

Histogram LatencyWindow::histogram() const {
  Histogram out;
  for (const Lane& lane : lanes_) {
    const std::lock_guard lock(lane.lock);
    out.merge(lane.histogram);
  }
  return out;
}

RecentLatency LatencyWindow::recent() const {
  const runtime::Instant now = executor_.now();
  RecentLatency out;
  std::vector<Sample> samples;
  for (const Lane& lane : lanes_) {
    const std::lock_guard lock(lane.lock);
    for (std::size_t i = 0; i < std::min<u64>(lane.count, lane.samples.size()); ++i)
      if (now - lane.samples[i].ended < max_age_) samples.push_back(lane.samples[i]);
    if (lane.pending != 0 && now > lane.progress)
      out.stalled_us = std::max(out.stalled_us, microseconds_of(now - lane.progress));
  }
  std::ranges::sort(samples, std::greater(), &Sample::ended);
  samples.resize(std::min(samples.size(), lanes_.front().samples.size()));
  std::ranges::sort(samples, {}, &Sample::latency);
  if (samples.size() >= kMinSamples)
    out.median_us = std::max<u64>(1, microseconds_of(samples[(samples.size() - 1) / 2].latency));
  return out;
}

IoMonitor::IoMonitor(runtime::Env& env, const std::vector<std::string>& directories)
    : store_(env.executor(), kStoreWindow), env_(std::make_unique<TimedEnv>(env, disks_)) {
  for (const std::string& directory : directories)
    disks_.push_back({directory,
                      {env.executor(), kDiskWindow, runtime::reactors_of(env).count()},
                      {env.executor(), kDiskWindow, runtime::reactors_of(env).count()},
                      {env.executor(), kDiskWindow, runtime::reactors_of(env).count()}});
}
IoMonitor::~IoMonitor() = default;

runtime::Env& IoMonitor::env() { return *env_; }

std::unique_ptr<runtime::Http> IoMonitor::timed(std::unique_ptr<runtime::Http> store_client) {
  return std::make_unique<TimedHttp>(std::move(store_client), store_);
}

IoLatency IoMonitor::recent() const {
  IoLatency out{.store = store_.recent()};
  for (const DiskWindows& disk : disks_) {
    out.disks.push_back({disk.directory, disk.read.recent(), disk.flush.recent()});
    out.writes.push_back(disk.write.recent());
  }
  return out;
}

void IoMonitor::register_methods(net::MethodTable& methods) {
  methods.on<GetIoLatency>(
      [this](GetIoLatency, const net::Request&) { return reply_with_latency(recent()); });
}

void IoMonitor::collect(const std::vector<Device>& devices, MetricSet& set) const {
  for (const Device& device : devices) {
    const auto disk = std::ranges::find(disks_, device.directory, &DiskWindows::directory);
    if (disk == disks_.end()) continue;
    for (const auto& [operation, window] :
         {std::pair("read", &disk->read), std::pair("write", &disk->write), std::pair("flush", &disk->flush)})
      set.histogram("claudefs_device_io_duration_seconds", "Latency of reads, direct writes and flushes.",
                    window->histogram(), {{"device", device.name}, {"operation", operation}});
  }
  set.histogram("claudefs_object_store_duration_seconds", "Latency of requests of up to 1 MiB.",
                store_.histogram(), {});
}

}  // namespace claudefs::admin

#include "runtime/detail/device_file.h"

#include <fcntl.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <bit>

#include <fmt/format.h>

#include "base/log.h"
#include "base/pieces.h"
#include "runtime/detail/device_probe.h"
#include "runtime/detail/disk_file.h"

namespace claudefs::runtime::detail {
namespace {

constexpr int kRwfAtomic = 0x40;  // of Linux 6.11
constexpr u32 kMaxErrorsInARow = 16;

// What all reactors know of an open device. Its other members are fixed once it is open.
struct ProbedDevice {
  DeviceProbe probe;
  PlacementHandles handles;
  std::shared_ptr<SharedDeviceStatus> status;  // null until it is open
  std::array<std::atomic<bool>, kDeviceFeatureNames.size()> is_on{};
  std::atomic<u64> placed_writes = 0;
  std::atomic<u32> errors_in_a_row = 0;
};

// One reactor's access to it. Shared with the tasks under way, so that the descriptors outlive them.
struct OpenDevice {
  DiskRing& ring;
  UringFile file;
  std::shared_ptr<ProbedDevice> common;
  UringLoop& loop = ring.loop;
  std::string path = file.opened().path;
  DeviceProbe& probe = common->probe;

  bool uses(DeviceFeature feature) const { return common->is_on[feature]; }
  // A low memlock limit can leave a further reactor with a smaller ring, or none.
  bool sends_commands() const { return uses(kNvmePassthrough) && loop.takes_device_commands(); }
  template <class F>
  void update(F change) const {
    if (!common->status) return change(probe.status);
    const std::lock_guard lock(common->status->lock);
    change(common->status->status);
  }
  void count(DeviceFeature feature, u64 bytes) const {
    update([&](DeviceStatus& status) { status.feature_bytes[feature] += bytes; });
  }
  void count(Lifetime lifetime, u64 bytes) const {
    update([&](DeviceStatus& status) { status.written_bytes[std::to_underlying(lifetime)] += bytes; });
  }
  void turn_off(DeviceFeature feature, const std::string& why) const {
    if (!common->is_on[feature].exchange(false)) return;
    update([&](DeviceStatus& status) { status.why_off[feature] = why; });
    if (common->status)
      log::warn("runtime", fmt::format("{}: {} is off: {}", path, kDeviceFeatureNames[feature], why));
    if (feature == kNvmePassthrough) turn_off(kFdp, "it needs nvme_passthrough");
  }
  std::optional<u16> placement(Lifetime lifetime) const {
    if (!uses(kFdp)) return std::nullopt;
    const PlacementHandles& handles = common->handles;
    const auto& groups = handles[std::min<std::size_t>(std::to_underlying(lifetime), handles.size() - 1)];
    return groups[common->placed_writes++ % groups.size()];
  }
};
using DevicePtr = std::shared_ptr<OpenDevice>;

std::vector<iovec> iovecs_of(ByteSpan bytes) {
  return {{const_cast<std::byte*>(bytes.data()), bytes.size()}};
}
std::vector<iovec> iovecs_of_pieces(const std::vector<Buffer>& pieces) {
  std::vector<iovec> out;
  for (const Buffer& piece : pieces) out.push_back({const_cast<std::byte*>(piece.data()), piece.size()});
  return out;
}

// Returns the result field of the completion.
Task<Result<u64>> send_nvme(DevicePtr device, nvme_uring_cmd command, std::vector<iovec> data = {}) {
  command.addr = reinterpret_cast<u64>(data.data());
  command.data_len = static_cast<u32>(data.size());
  auto operation = device->loop.submit([&](io_uring_sqe* sqe) {
    // This clears what the entry's last use has left.
    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, device->probe.character.get(), nullptr, 0, 0);
    sqe->cmd_op = data.empty() ? NVME_URING_CMD_IO : NVME_URING_CMD_IO_VEC;
    std::memcpy(reinterpret_cast<std::byte*>(sqe) + offsetof(io_uring_sqe, cmd), &command, sizeof command);
  });
  const int status = co_await operation;
  if (status == 0) co_return operation.device_result;
  std::string why = status < 0 ? std::strerror(-status) : fmt::format("status {:#x}", status);
  if (status == -EACCES)
    why +=
        "; without CAP_SYS_ADMIN, Linux allows only the commands that `nvme effects-log` lists for the drive";
  why = fmt::format("NVMe command {:#04x} on {}: {}", command.opcode, device->path, why);
  u64 errors = 0;
  if (device->common->status) device->update([&](DeviceStatus& all) { errors = ++all.passthrough_errors; });
  if (std::has_single_bit(errors))  // so that a bad drive does not flood the log
    log::warn("runtime", "an NVMe command failed", {log::kv("error", why), log::kv("failures", errors)});
  co_return fail(Errc::io_error, std::move(why));
}

// False: repeat the transfer through the block layer, which has retries and path failover.
Task<bool> transfer_all(DevicePtr device, std::vector<Task<Result<u64>>> commands, u64 bytes) {
  const std::vector<Result<u64>> results = co_await join_all(device->loop, std::move(commands));
  for (const Result<u64>& result : results) {
    if (result) continue;
    if (++device->common->errors_in_a_row >= kMaxErrorsInARow && !device->uses(kZns))
      device->turn_off(kNvmePassthrough, "commands keep failing: " + result.error().text);
    co_return false;
  }
  if (device->common->errors_in_a_row != 0) device->common->errors_in_a_row = 0;
  device->count(kNvmePassthrough, bytes);
  device->ring.count(bytes);
  co_return true;
}

Task<Result<std::size_t>> read_device(DevicePtr device, u64 offset, MutableByteSpan into) {
  if (device->sends_commands() && (offset | into.size()) % DirectFile::kAlignment == 0) {
    const DeviceProbe& probe = device->probe;
    std::vector<Task<Result<u64>>> commands;
    for (u64 at = 0; at < into.size(); at += probe.max_transfer_bytes) {
      const MutableByteSpan part = into.subspan(at, std::min(probe.max_transfer_bytes, into.size() - at));
      commands.push_back(send_nvme(device, probe.nvme.read(offset + at, part.size()), iovecs_of(part)));
    }
    if (co_await transfer_all(device, std::move(commands), into.size())) co_return into.size();
  }
  co_return co_await device->file.read_at(offset, into).result();
}

Task<Result<void>> write_device(DevicePtr device, u64 offset, std::vector<Buffer> pieces,
                                BlockDevice::WriteOptions options) {
  const u64 bytes = size_of_pieces(pieces);
  device->count(options.lifetime, bytes);
  if (device->sends_commands() && (offset | bytes) % DirectFile::kAlignment == 0) {
    const DeviceProbe& probe = device->probe;
    const std::optional<u16> placement = device->placement(options.lifetime);
    std::vector<Task<Result<u64>>> commands;
    std::vector<Buffer> left = pieces;
    for (u64 at = 0; at < bytes; at += probe.max_transfer_bytes) {
      const std::vector<Buffer> part = split_off(left, probe.max_transfer_bytes);
      const nvme_uring_cmd command =
          probe.nvme.write(offset + at, size_of_pieces(part), options.durable, placement);
      commands.push_back(send_nvme(device, command, iovecs_of_pieces(part)));
    }
    if (co_await transfer_all(device, std::move(commands), bytes)) {
      if (placement) device->count(kFdp, bytes);
      co_return Result<void>();
    }
  }
  if (options.durable) co_return co_await device->file.write_durably_at(offset, std::move(pieces)).result();
  co_return co_await device->file.write_at(offset, std::move(pieces)).result();
}

// Always through the block layer, which knows the device's boundaries and quirks.
Task<Result<void>> write_device_atomically(DevicePtr device, u64 offset, Buffer bytes) {
  if (!device->uses(kAtomicWrites)) co_return fail(Errc::unsupported, "no atomic writes");
  const int written = co_await device->loop.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_write(sqe, device->file.descriptor(), bytes.data(), static_cast<unsigned>(bytes.size()),
                        offset);
    sqe->rw_flags = kRwfAtomic | RWF_DSYNC;
  });
  if (written == -EINVAL || written == -EOPNOTSUPP) {
    device->turn_off(kAtomicWrites, "the kernel refuses RWF_ATOMIC");
    co_return fail(Errc::unsupported, "no atomic writes");
  }
  if (written != static_cast<int>(bytes.size()))
    co_return fail_errno(written < 0 ? -written : EIO, "write " + device->path);
  device->count(kAtomicWrites, bytes.size());
  device->count(Lifetime::metadata, bytes.size());
  co_return Result<void>();
}

Task<Result<void>> discard_on_device(DevicePtr device, u64 offset, u64 length) {
  if (!device->uses(kDiscard)) {
    std::string why;
    device->update([&](const DeviceStatus& status) { why = status.why_off[kDiscard]; });
    co_return fail(Errc::unsupported, std::move(why));
  }
  bool sent = false;
  if (device->uses(kNvmePassthrough) && length <= device->probe.max_discard_bytes) {
    // Some devices read a whole page, whatever the number of ranges.
    Buffer ranges = Buffer::allocate(DirectFile::kAlignment, DirectFile::kAlignment);
    const nvme_uring_cmd command = device->probe.nvme.deallocate(offset, length, ranges.mutable_span());
    sent = (co_await send_nvme(device, command, iovecs_of(ranges)).result()).has_value();
  }
  Result<void> done;
  if (!sent) done = co_await device->file.discard(offset, length).result();
  if (done)
    device->count(kDiscard, length);
  else
    device->turn_off(kDiscard, done.error().text);
  co_return done;
}

Task<Result<std::vector<Zone>>> list_zones(DevicePtr device) {
  Result<std::vector<Zone>> zones;
  co_await device->ring.offload.run([&] { zones = report_zones(device->file.descriptor(), device->path); });
  co_return zones;
}

Task<Result<u64>> append_to_zone(DevicePtr device, u64 start, std::vector<Buffer> pieces, Lifetime lifetime) {
  const u64 bytes = size_of_pieces(pieces);
  const u64 sector =
      co_await send_nvme(device, device->probe.nvme.append(start, bytes), iovecs_of_pieces(pieces));
  device->count(kNvmePassthrough, bytes);
  device->count(kZns, bytes);
  device->count(lifetime, bytes);
  co_return sector * device->probe.nvme.sector_bytes;
}

Task<Result<void>> send_zone_action(DevicePtr device, u64 start, ZoneAction action) {
  co_await send_nvme(device, device->probe.nvme.manage_zone(start, action));
  if (action == ZoneAction::reset) device->update([](DeviceStatus& status) { ++status.zone_resets; });
  co_return Result<void>();
}

// Only a real command shows that the kernel and its security modules allow it.
Task<void> try_nvme_commands(DevicePtr device) {
  if (!device->loop.takes_device_commands())
    device->turn_off(kNvmePassthrough, "it needs io_uring of Linux 6.1 or later");
  if (!device->uses(kNvmePassthrough)) co_return device->turn_off(kFdp, "it needs nvme_passthrough");
  const NvmeNamespace& nvme = device->probe.nvme;
  const Buffer block = Buffer::allocate(DirectFile::kAlignment, DirectFile::kAlignment);
  const Result<u64> read = co_await send_nvme(device, nvme.read(0, block.size()), iovecs_of(block));
  if (!read) device->turn_off(kNvmePassthrough, read.error().text);
  if (!device->uses(kFdp)) co_return;
  const Result<u64> listed =
      co_await send_nvme(device, nvme.placement_status(block.size()), iovecs_of(block));
  if (listed) device->common->handles = parse_placement_status(block);
  if (device->common->handles.size() < 2)
    device->turn_off(kFdp, listed ? "it has only one placement handle"
                                  : "it lists no placement handles (" + listed.error().text + ")");
}

class SharedDeviceFile final : public SharedFile {
 public:
  explicit SharedDeviceFile(const OpenDevice& device) : file_(device.file.opened()), common_(device.common) {}
  Task<Result<std::size_t>> read_at(Env& env, u64 offset, MutableByteSpan into) const override {
    DiskRing& ring = ring_of(env);
    return read_device(DevicePtr(new OpenDevice{ring, UringFile(ring, file_), common_}), offset, into);
  }

 private:
  const UringFile::Opened file_;
  const std::shared_ptr<ProbedDevice> common_;
};

class DeviceFile final : public File, public DirectFile, public BlockDevice, public ShareableFile {
 public:
  explicit DeviceFile(DevicePtr device) : device_(std::move(device)) {}

  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override {
    return read_device(device_, offset, into);
  }
  Task<Result<void>> write_at(u64 offset, std::vector<Buffer> pieces) override {
    return write(offset, std::move(pieces), {});
  }
  // Through the block layer, because a flush that failed here could not be repeated.
  Task<Result<void>> flush() override {
    device_->update([](DeviceStatus& status) { ++status.flushes; });
    return device_->file.flush();
  }
  Task<Result<void>> flush_and_drop_cache() override { return device_->file.flush_and_drop_cache(); }
  Task<Result<void>> allocate(u64 size) override { return device_->file.allocate(size); }
  Task<Result<void>> truncate(u64 size) override { return device_->file.truncate(size); }
  Task<Result<u64>> size() override { return device_->file.size(); }
  Task<Result<void>> go_direct() override { return device_->file.go_direct(); }
  Task<Result<void>> discard(u64 offset, u64 length) override {
    return discard_on_device(device_, offset, length);
  }

  SharedFilePtr share() override { return std::make_shared<SharedDeviceFile>(*device_); }

  Limits limits() const override {
    Limits limits = device_->probe.limits;
    if (!device_->uses(kAtomicWrites)) limits.max_atomic_bytes = 0;
    return limits;
  }
  Task<Result<void>> write(u64 offset, std::vector<Buffer> pieces, WriteOptions options) override {
    return write_device(device_, offset, std::move(pieces), options);
  }
  Task<Result<void>> write_atomically(u64 offset, Buffer bytes) override {
    return write_device_atomically(device_, offset, std::move(bytes));
  }
  Task<Result<std::vector<Zone>>> zones() override { return list_zones(device_); }
  Task<Result<u64>> append(u64 zone_start, std::vector<Buffer> pieces, Lifetime lifetime) override {
    return append_to_zone(device_, zone_start, std::move(pieces), lifetime);
  }
  Task<Result<void>> manage_zone(u64 zone_start, ZoneAction action) override {
    return send_zone_action(device_, zone_start, action);
  }

 private:
  DevicePtr device_;
};

}  // namespace

Task<Result<std::unique_ptr<File>>> open_device_file(DiskRing& ring, Descriptor file, std::string path,
                                                     DeviceFeatures disabled,
                                                     std::shared_ptr<SharedDeviceStatus>& status) {
  const DevicePtr device(
      new OpenDevice{ring, UringFile(ring, std::move(file), path), std::make_shared<ProbedDevice>()});
  co_await ring.offload.run([&] { device->probe = probe_device(device->file.descriptor()); });
  for (std::size_t i = 0; i < kDeviceFeatureNames.size(); ++i)
    device->common->is_on[i] = device->probe.status.why_off[i].empty();
  for (const DeviceFeature feature : {kNvmePassthrough, kFdp, kAtomicWrites, kDiscard})
    if (disabled[feature]) device->turn_off(feature, "it is in device-disable");
  co_await try_nvme_commands(device);
  if (!status) {
    status = std::make_shared<SharedDeviceStatus>();
    status->status = device->probe.status;
  }
  if (device->uses(kZns) && !device->uses(kNvmePassthrough))
    co_return fail(Errc::unsupported, fmt::format("{} is zoned and cannot be used without nvme_passthrough, "
                                                  "which is off: {}. Its content is unchanged",
                                                  path, device->probe.status.why_off[kNvmePassthrough]));
  device->common->status = status;
  co_return std::unique_ptr<File>(new DeviceFile(device));
}

}  // namespace claudefs::runtime::detail

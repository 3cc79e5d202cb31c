// Start time and peak memory of a strip store with its index in RocksDB. The strips are synthetic: empty
// files, or table entries on a sparse raw device. The page cache is warm.
//
// usage: strip_start NEW_DIRECTORY files|raw COUNT
#include <sys/resource.h>

#include <filesystem>
#include <fstream>

#include <fmt/format.h>

#include "runtime/reactor.h"
#include "store/detail/device_table.h"
#include "store/kv.h"

namespace claudefs::store::detail {
namespace {

// Consecutive strips belong to different metadata shards.
ShardInfo strip_number(u32 n) { return {{SegmentId{u64{n % 251} << 44 | n / 251}}, kShardBlock}; }

void make_files(const std::string& path, u32 count) {
  for (u32 n = 0; n < count; ++n) {
    const std::string directory = path + "/shards/" + shard_directory_name(strip_number(n).key.segment);
    std::filesystem::create_directories(directory);
    std::ofstream(directory + "/" + shard_file_name(strip_number(n))).close();
  }
}

void make_device(const std::string& path, u32 count) {
  std::ofstream device(path, std::ios::binary);
  std::filesystem::resize_file(path, place_of_unit(count));
  for (u32 unit = 0; unit < count; ++unit) {
    if (unit % kUnitsPerGroup == 0) device.seekp(static_cast<std::streamoff>(place_of_entry(unit)));
    std::array<std::byte, kEntryBytes> entry{};
    encode_entry(entry, {strip_number(unit), unit + 1, unit, 1, 0}, {});
    device << as_text(entry);
  }
}

runtime::Task<Result<void>> measure_start(runtime::Env* env, DevicePath disk, std::string label) {
  const auto seconds = [env, began = env->now()] {
    return std::chrono::duration<double>(env->now() - began).count();
  };
  const std::unique_ptr<Kv> kv = co_await open_rocks(*env, disk.path + ".index");
  const StripIndexOptions index{kv.get()};
  const auto store =
      co_await (disk.raw ? ShardStore::open_device : ShardStore::open)(*env, disk.path, ~u64{0}, index);
  const double serving = seconds();
  while (store->is_checking_index()) co_await env->executor().sleep(std::chrono::milliseconds(10));
  co_await store->index_status();
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  fmt::print("{}: serves after {:.1f} s, checked after {:.1f} s, peak {} MiB, index {} MiB\n", label, serving,
             seconds(), usage.ru_maxrss / 1024, kv->disk_bytes() / 1_MiB);
  co_await store->stop();
  co_return co_await kv->flush().result();
}

runtime::Task<void> measure(runtime::Env* env, DevicePath disk, Result<void>* outcome) {
  *outcome = co_await measure_start(env, disk, "first start");
  if (*outcome) *outcome = co_await measure_start(env, disk, "restart");
}

}  // namespace
}  // namespace claudefs::store::detail

int main(int argc, char** argv) {
  using namespace claudefs;
  using namespace claudefs::store::detail;
  if (argc != 4 || !std::filesystem::create_directory(argv[1])) {
    fmt::print(stderr, "usage: strip_start NEW_DIRECTORY files|raw COUNT\n");
    return 2;
  }
  const store::DevicePath disk(std::filesystem::absolute(argv[1]) / "disk",
                               std::string_view(argv[2]) == "raw");
  (disk.raw ? make_device : make_files)(disk.path, static_cast<u32>(std::stod(argv[3])));
  const auto reactor = runtime::Reactor::create();
  Result<void> done = reactor ? Result<void>() : fail(reactor.error());
  if (done) (*reactor)->run(measure(&(*reactor)->env(), disk, &done));
  if (!done) fmt::print(stderr, "strip_start: {}\n", done.error().to_string());
  std::filesystem::remove_all(argv[1]);
  return done ? 0 : 1;
}

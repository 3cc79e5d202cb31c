// Both places for shards on one disk: files of a directory, and a file in the place of a raw device. Shards
// of 512 KiB are written, each durable, by one writer and by eight at once; then all are read. Usage:
// bench_shards DIRECTORY [SHARDS]
#include <fmt/format.h>
#include <time.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>

#include "base/check.h"
#include "runtime/reactor.h"
#include "runtime/scope.h"
#include "store/shard_store.h"

using namespace claudefs;
using runtime::Task;

namespace {

constexpr u32 kLength = 512u << 10;

double processor_seconds() {
  timespec now{};
  ::clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) / 1e9;
}

store::ShardKey key_of(u64 n) { return {SegmentId{n}, 0, 1}; }

struct Work {
  store::ShardStore& shards;
  Buffer content;
  u64 next = 0, end = 0;
};
Task<void> write_some(Work* work) {
  while (work->next < work->end) {
    std::vector<Buffer> pieces(1, work->content);
    const Result<void> done = co_await work->shards.write(key_of(work->next++), std::move(pieces));
    CFS_CHECK(done.has_value());
  }
}
Task<void> read_some(Work* work) {
  while (work->next < work->end) {
    const Result<Buffer> got = co_await work->shards.read(key_of(work->next++), 0, kLength);
    CFS_CHECK(got && *got == work->content);
  }
}

Task<void> measure(runtime::Env* env, Work* work, std::string what, u64 count, int together,
                   Task<void> (*one)(Work*)) {
  work->end = work->next + count;
  const runtime::Instant began = env->now();
  const double processor = processor_seconds();
  std::vector<Task<void>> all;
  for (int i = 0; i < together; ++i) all.push_back(one(work));
  co_await runtime::join_all(env->executor(), std::move(all));
  const double seconds = std::chrono::duration<double>(env->now() - began).count();
  const double shards = static_cast<double>(count);
  fmt::print("{:40} {:7.0f} MiB/s, {:6.0f} us a shard, {:4.0f} us of the processor\n", what,
             shards / 2 / seconds, seconds / shards * 1e6, (processor_seconds() - processor) / shards * 1e6);
}

Task<void> run(runtime::Env* env, std::string name, Result<std::unique_ptr<store::ShardStore>> opened,
               u64 count) {
  CFS_CHECK(opened.has_value());
  Work work{**opened, Buffer::allocate(kLength, 4096)};
  std::mt19937_64 random(1);
  for (std::byte& byte : work.content.mutable_span()) byte = static_cast<std::byte>(random());
  co_await measure(env, &work, name + ", write", count, 1, write_some);
  co_await measure(env, &work, name + ", write, 8 at once", count, 8, write_some);
  work.next = 0;
  co_await measure(env, &work, name + ", read", count, 1, read_some);
  co_await measure(env, &work, name + ", read, 8 at once", count, 8, read_some);
  co_await work.shards.stop();
}

Task<void> run_all(runtime::Env* env, std::string directory, u64 count) {
  auto files = co_await store::ShardStore::open(*env, directory, ~u64{0});
  co_await run(env, "directory", std::move(files), count);
  auto device = co_await store::ShardStore::open_device(*env, directory + "/device", ~u64{0}, {});
  co_await run(env, "raw device", std::move(device), count);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 2) {
    fmt::print(stderr, "usage: bench_shards DIRECTORY [SHARDS]\n");
    return 2;
  }
  const u64 count = argc > 2 ? std::strtoull(argv[2], nullptr, 10) : 500;
  const std::string directory = std::string(argv[1]) + "/bench-shards";
  std::filesystem::create_directories(directory);
  std::ofstream(directory + "/device").close();
  std::filesystem::resize_file(directory + "/device", (count * 2 + 64) * (kLength + 32'768) + (8u << 20));
  auto reactor = runtime::Reactor::create();
  CFS_CHECK(reactor.has_value());
  (*reactor)->run(run_all(&(*reactor)->env(), directory, count));
  std::filesystem::remove_all(directory);
  return 0;
}

// How leader tasks read without blocking their reactor: docs/decisions/0002-kv-on-the-reactor.md. `read` and
// its arguments are copied to a worker, so it must use nothing but them and the state, and change nothing.
#pragma once

#include <type_traits>

#include "meta/shard_service.h"

namespace claudefs::meta {

// The reads of `read(state, args...)`.
template <class Read, class... Args>
ShardMachine::Reads reads_by(Read read, Args... args) {
  return [=](const ReadContext& state) { (void)read(state, args...); };
}
inline ShardMachine::Reads reads_of_row(std::string_view key) {
  return [key = std::string(key)](const ReadContext& state) { (void)state.get(key); };
}
// Of the first `count` rows with this prefix, from the key `from` on.
inline ShardMachine::Reads reads_of_scan(std::string_view prefix, std::size_t count = SIZE_MAX,
                                         std::string from = {}) {
  return [prefix = std::string(prefix), count, from = std::move(from)](const ReadContext& state) {
    std::size_t rows = 0;
    state.scan(prefix, from, [&](std::string_view, std::string_view) { return ++rows < count; });
  };
}

template <class T>
runtime::Task<T> read_cached_first(ShardMachine* machine, std::function<T(const ReadContext&)> read) {
  std::optional<T> result;
  if (machine->try_cached([&] { result.emplace(read(machine->reader())); })) co_return std::move(*result);
  co_await machine->warm(reads_by(read));
  co_return read(machine->reader());
}

// Returns `read(state, args...)` for the state as it is when the caller continues. The shard must be here.
template <class Read, class... Args>
auto read_warmed(ShardService& service, ShardId shard, Read read, Args... args) {
  using T = std::invoke_result_t<Read, const ReadContext&, Args...>;
  return read_cached_first<T>(service.machine(shard),
                              [=](const ReadContext& state) { return read(state, args...); });
}

}  // namespace claudefs::meta

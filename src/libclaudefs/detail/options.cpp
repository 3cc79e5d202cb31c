#include "libclaudefs/detail/options.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdlib>
#include <thread>

#include "bootstrap/host.h"
#include "bootstrap/mount_budgets.h"

namespace claudefs::libclaudefs {
namespace {

constexpr u64 kSecondsMax = 365 * 24 * 3600;
constexpr u64 kMemoryMin = 64_KiB, kMemoryMax = u64{1} << 40;
constexpr std::size_t kClientNameMax = 128;
constexpr u64 kMaxReactors = 64;

Result<u64> number_in(std::string_view value, u64 min, u64 max, int base = 10) {
  u64 number = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), number, base);
  if (error == std::errc() && end == value.data() + value.size() && number >= min && number <= max)
    return number;
  if (base == 8) return fail(Errc::invalid_argument, fmt::format("give an octal number up to {:o}", max));
  return fail(Errc::invalid_argument, fmt::format("give a whole number from {} to {}", min, max));
}

Result<u64> memory_size(std::string_view value) {
  const std::size_t digits = std::min(value.find_first_not_of("0123456789"), value.size());
  const u64 count = number_in(value.substr(0, digits), 1, kMemoryMax).value_or(0);
  u64 unit = 1;
  for (const std::string_view suffix : {"", "KiB", "MiB", "GiB", "TiB"}) {
    if (value.substr(digits) == suffix && count <= kMemoryMax / unit && count * unit >= kMemoryMin)
      return count * unit;
    unit *= 1024;
  }
  return fail(Errc::invalid_argument, "give a size from 64KiB to 1TiB, such as 65536 or 512MiB");
}

// umask(2) cannot read the mask without changing it, which would race with other threads.
u16 process_umask() {
  const std::string status = bootstrap::read_file("/proc/self/status").value_or("");
  constexpr std::string_view kKey = "\nUmask:\t";
  const std::size_t at = status.find(kKey);
  if (at == std::string::npos) return 022;
  return static_cast<u16>(
      number_in(std::string_view(status).substr(at + kKey.size(), 4), 0, 0777, 8).value_or(022));
}

// A quarter of the cores that the job may use. Fewer than four reactors would be slower than one with
// workers.
unsigned default_reactors() {
  if (const char* wanted = ::secure_getenv("CLAUDEFS_REACTORS"))
    if (const Result<u64> count = number_in(wanted, 1, kMaxReactors)) return static_cast<unsigned>(*count);
  cpu_set_t allowed;
  const int cores = ::sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : 1;
  return cores / 4 < 4 ? 1 : static_cast<unsigned>(std::min(cores / 4, 8));
}

Result<void> set_option(Options& options, std::string_view name, std::string_view value) {
  bootstrap::ConnectOptions& connect = options.connect;
  if (value.empty() && name != "root") return fail(Errc::invalid_argument, "write NAME=VALUE");
  if (name == "cluster") {
    connect.cluster_file = value;
  } else if (name == "volume") {
    if (value.contains('/'))
      return fail(Errc::invalid_argument,
                  "give only the volume's name, and the directory as the option root");
    connect.files.volume = value;
  } else if (name == "root") {
    options.root = value;
  } else if (name == "name") {
    if (value.size() > kClientNameMax) return fail(Errc::invalid_argument, "give at most 128 bytes");
    connect.name = value;
  } else if (name == "names") {
    if (value != "sync" && value != "fast") return fail(Errc::invalid_argument, "give sync or fast");
    connect.files.names = value == "sync" ? client::NameSync::sync : client::NameSync::fast;
  } else if (name == "read_only") {
    TRY_ASSIGN(options.tree.read_only, number_in(value, 0, 1));
  } else if (name == "umask") {
    TRY_ASSIGN(options.tree.umask, number_in(value, 0, 0777, 8));
  } else if (name == "cache") {
    TRY_ASSIGN(connect.cache_bytes, memory_size(value));
  } else if (name == "dirty") {
    TRY_ASSIGN(connect.files.dirty_bytes_total, memory_size(value));
  } else if (name == "threads") {
    TRY_ASSIGN(options.threads, number_in(value, 1, 256));
  } else if (name == "reactors") {
    TRY_ASSIGN(options.reactors, number_in(value, 1, kMaxReactors));
  } else if (name == "timeout" || name == "connect_timeout") {
    TRY_ASSIGN(const u64 seconds, number_in(value, 1, kSecondsMax));
    (name == "timeout" ? connect.timeout : connect.connect_timeout) = std::chrono::seconds(seconds);
  } else {
    return fail(
        Errc::invalid_argument,
        "unknown; there are cluster, volume, root, name, names, read_only, umask, cache, dirty, threads, "
        "reactors, timeout and connect_timeout");
  }
  return {};
}

}  // namespace

Options default_options() {
  Options options;
  if (const char* file = ::secure_getenv("CLAUDEFS_CLUSTER"); file != nullptr && *file != '\0')
    options.connect.cluster_file = file;
  options.connect.name = fmt::format("{}[{}]", program_invocation_short_name, ::getpid());
  // A mount outlives a program that crashes, and commits what that has closed. This library cannot.
  options.connect.files.names = client::NameSync::sync;
  options.tree.umask = process_umask();
  options.threads = std::clamp(std::thread::hardware_concurrency() / 4, 2u, 8u);
  options.reactors = default_reactors();
  // Many processes of a job may share the machine, so the reactors stand for this one's cores.
  const bootstrap::MountBudget budget =
      bootstrap::mount_budget({.memory = bootstrap::probe_hardware().memory, .cores = options.reactors});
  options.connect.cache_bytes = budget.cache_bytes;
  options.connect.map_bytes = budget.map_bytes;
  return options;
}

Result<void> apply_option(Options& options, std::string_view text) {
  const std::size_t sign = std::min(text.find('='), text.size());
  Result<void> set = set_option(options, text.substr(0, sign), text.substr(std::min(sign + 1, text.size())));
  if (!set) set.error().text = fmt::format("option '{}': {}", text, set.error().text);
  return set;
}

}  // namespace claudefs::libclaudefs

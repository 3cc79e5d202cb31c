#include "runtime/cpus.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>

#include "base/check.h"
#include "base/heap.h"
#include "runtime/detail/cpu_mask.h"

namespace claudefs::runtime {
namespace {

// Never freed: threads that outlive main() may read it.
std::atomic<const CpuPlan*> process_plan = nullptr;

CpuSet read_cpu_list(const std::string& path) {
  std::string line;
  std::ifstream(path) >> line;
  return parse_cpu_list(line).value_or(CpuSet());
}

CpuSet common_cpus(const CpuSet& a, const CpuSet& b) {
  CpuSet both;
  std::ranges::set_intersection(a, b, std::inserter(both, both.end()));
  return both;
}

CpuSet affinity_of_thread() {
  detail::CpuMask mask({});
  CpuSet cpus;
  if (::sched_getaffinity(0, mask.size(), mask.get()) != 0) return cpus;
  for (unsigned cpu = 0; cpu < kMaxCpus; ++cpu)
    if (CPU_ISSET_S(cpu, mask.size(), mask.get())) cpus.insert(cpu);
  return cpus;
}

bool set_affinity(pid_t thread, const CpuSet& cpus) {
  detail::CpuMask mask(cpus);
  return ::sched_setaffinity(thread, mask.size(), mask.get()) == 0;
}

Result<CpuSet> parse_pinning(const char* option, const std::string& text) {
  if (std::optional<CpuSet> list = parse_cpu_list(text)) return std::move(*list);
  return fail(Errc::invalid_argument,
              fmt::format("{}={}: give numbers and ranges, as in 0-3,8", option, text));
}

Result<CpuSet> cpus_of_nodes(const CpuTopology& topology, const std::string& text) {
  TRY_ASSIGN(const CpuSet wanted, parse_pinning("numa-nodes", text));
  CpuSet usable, cpus;
  for (const auto& [node, own] : topology.nodes) {
    const CpuSet allowed = common_cpus(own, topology.allowed);
    if (!allowed.empty()) usable.insert(node);
    if (wanted.contains(node)) cpus.insert(allowed.begin(), allowed.end());
  }
  if (std::ranges::includes(usable, wanted)) return cpus;
  return fail(Errc::invalid_argument,
              fmt::format("numa-nodes={}: this process has CPUs only on NUMA nodes {}; choose among them, or "
                          "widen its affinity mask or cpuset",
                          text, format_cpu_list(usable)));
}

// Whole cores come before their further hardware threads, and NUMA nodes take turns.
std::vector<CpuSet> single_cpus(const CpuTopology& topology, const CpuSet& cpus) {
  std::set<std::tuple<bool, unsigned, unsigned>> order;
  for (const auto& [node, own] : topology.nodes) {
    unsigned ranks[2] = {};
    for (const unsigned cpu : common_cpus(own, cpus)) {
      const bool further = topology.further_threads.contains(cpu);
      order.emplace(further, ranks[further]++, cpu);
    }
  }
  std::vector<CpuSet> places;
  places.reserve(order.size());
  for (const auto& entry : order) places.push_back({std::get<2>(entry)});
  return places;
}

// Threads otherwise share two arenas, with their locks and their pages.
void use_own_arena() {
  if (mallctl == nullptr) return;
  unsigned arena = 0;
  std::size_t length = sizeof arena;
  if (mallctl("arenas.create", &arena, &length, nullptr, 0) == 0)
    (void)mallctl("thread.arena", nullptr, nullptr, &arena, sizeof arena);
}

}  // namespace

std::map<unsigned, CpuSet> probe_numa_nodes() {
  std::map<unsigned, CpuSet> nodes;
  for (const unsigned node : read_cpu_list("/sys/devices/system/node/has_cpu"))
    nodes[node] = read_cpu_list(fmt::format("/sys/devices/system/node/node{}/cpulist", node));
  return nodes;
}

CpuTopology probe_cpu_topology() {
  CpuTopology topology{.allowed = usable_cpus(), .nodes = probe_numa_nodes()};
  for (const unsigned cpu : topology.allowed) {
    const CpuSet core =
        read_cpu_list(fmt::format("/sys/devices/system/cpu/cpu{}/topology/thread_siblings_list", cpu));
    if (!core.empty() && *core.begin() != cpu) topology.further_threads.insert(cpu);
    const auto has_it = [cpu](const auto& node) { return node.second.contains(cpu); };
    if (std::ranges::none_of(topology.nodes, has_it)) topology.nodes[0].insert(cpu);  // no NUMA, or no /sys
  }
  return topology;
}

Result<CpuPlan> CpuPlan::make(const CpuTopology& topology, const Pinning& pinning) {
  CpuPlan plan;
  if (pinning.cpus.empty() && pinning.numa_nodes.empty()) return plan;
  plan.nodes_ = topology.nodes;
  plan.process_ = topology.allowed;
  if (!pinning.numa_nodes.empty()) {
    TRY_ASSIGN(plan.process_, cpus_of_nodes(topology, pinning.numa_nodes));
  }
  if (pinning.cpus.empty()) {
    for (const auto& [node, own] : topology.nodes)
      if (CpuSet place = common_cpus(own, plan.process_); !place.empty())
        plan.places_.push_back(std::move(place));
    return plan;
  }
  TRY_ASSIGN(CpuSet wanted, parse_pinning("cpus", pinning.cpus));
  if (!std::ranges::includes(plan.process_, wanted))
    return fail(Errc::invalid_argument,
                fmt::format("cpus={}: this process may use only CPUs {}; choose among them, or widen its {}",
                            pinning.cpus, format_cpu_list(plan.process_),
                            pinning.numa_nodes.empty() ? "affinity mask or cpuset" : "numa-nodes"));
  plan.process_ = std::move(wanted);
  plan.places_ = single_cpus(topology, plan.process_);
  return plan;
}

unsigned CpuPlan::reactor_for_cpu(unsigned cpu, unsigned first, unsigned end) const {
  CFS_CHECK(first < end);
  for (const auto& [node, own] : nodes_) {
    if (!own.contains(cpu)) continue;
    std::vector<unsigned> near;
    for (unsigned index = first; index < end; ++index) {
      if (reactor(index).size() == 1 && reactor(index).contains(cpu)) return index;
      if (own.contains(*reactor(index).begin())) near.push_back(index);
    }
    const auto rank = static_cast<std::size_t>(std::distance(own.begin(), own.find(cpu)));
    if (!near.empty()) return near[rank % near.size()];
  }
  return first + cpu % (end - first);
}

Result<void> confine_process(const CpuPlan& plan) {
  if (plan.pins()) {
    if (!set_affinity(0, plan.process()))
      return fail_errno(errno, "run on CPUs " + format_cpu_list(plan.process()));
    std::error_code error;
    for (const auto& thread : std::filesystem::directory_iterator("/proc/self/task", error))
      (void)set_affinity(std::stoi(thread.path().filename()), plan.process());  // it may have ended
    // A new thread, also of RocksDB, would otherwise inherit the one CPU of the reactor that starts it.
    detail::CpuMask mask(plan.process());
    pthread_attr_t defaults;
    if (const int status = ::pthread_getattr_default_np(&defaults)) return fail_errno(status, "pin threads");
    int status = ::pthread_attr_setaffinity_np(&defaults, mask.size(), mask.get());
    if (status == 0) status = ::pthread_setattr_default_np(&defaults);
    ::pthread_attr_destroy(&defaults);
    if (status != 0) return fail_errno(status, "pin threads");
  }
  if (!cpu_plan().pins() || plan.pins()) process_plan = new CpuPlan(plan);
  return {};
}

const CpuPlan& cpu_plan() {
  static const CpuPlan* const none = new CpuPlan;
  const CpuPlan* const plan = process_plan;
  return plan != nullptr ? *plan : *none;
}

CpuSet usable_cpus() { return cpu_plan().pins() ? cpu_plan().process() : affinity_of_thread(); }

void place_reactor(unsigned index, unsigned reactors) {
  if (process_plan == nullptr) return;  // the threads and the heap are those of the library's user
  const CpuPlan& plan = cpu_plan();
  // If the cpuset has lost that CPU meanwhile, the reactor runs on the others.
  if (plan.pins()) (void)set_affinity(0, plan.reactor(index));
  if (plan.pins() || reactors > 2) use_own_arena();
}

}  // namespace claudefs::runtime

#ifdef __has_feature
#if __has_feature(thread_sanitizer)
// ThreadSanitizer's pthread_create ignores the default attributes, and with them the affinity of
// confine_process().
extern "C" int intercepted_pthread_create(pthread_t*, const pthread_attr_t*, void* (*)(void*),
                                          void*) __asm__("__interceptor_pthread_create");

// The sanitizer may call this while it starts, so it is not instrumented.
extern "C" [[clang::disable_sanitizer_instrumentation]] int pthread_create(pthread_t* thread,
                                                                           const pthread_attr_t* attributes,
                                                                           void* (*run)(void*),
                                                                           void* argument) {
  if (attributes != nullptr) return intercepted_pthread_create(thread, attributes, run, argument);
  pthread_attr_t defaults;
  if (const int status = ::pthread_getattr_default_np(&defaults)) return status;
  const int status = intercepted_pthread_create(thread, &defaults, run, argument);
  ::pthread_attr_destroy(&defaults);
  return status;
}
#endif
#endif

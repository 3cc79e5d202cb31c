#include "access/fuse/detail/threads_at_work.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

// A thread has had time enough after a few time slices of Linux, if it also ran for a while.
constexpr runtime::Duration kTimeEnough = std::chrono::milliseconds(10);
constexpr runtime::Duration kRanEnough = std::chrono::milliseconds(1);
// A thread that gets no processor must not hold up all other users of the file for ever.
constexpr runtime::Duration kAtWorkMax = std::chrono::seconds(1);
// One long read brings new work all the time. Work that begins later than this does not count for a wait.
constexpr runtime::Duration kNewWorkCounts = std::chrono::milliseconds(100);
constexpr runtime::Duration kFirstLook = std::chrono::microseconds(125);
constexpr runtime::Duration kLookEvery = std::chrono::milliseconds(1);

}  // namespace

void ThreadsAtWork::begin(Work work) {
  const runtime::Instant now = env_.now();
  work.since = now;
  threads_[work.thread] = {work};
  changed_.notify_all();
  if (now < next_tidy_) return;
  next_tidy_ = now + kAtWorkMax / 10;
  std::erase_if(threads_, [&](const auto& other) { return other.second.work.since + kAtWorkMax <= now; });
}

void ThreadsAtWork::end(u32 thread) {
  if (threads_.erase(thread) != 0) changed_.notify_all();
}

const ThreadsAtWork::Work* ThreadsAtWork::of(u32 thread) const {
  const auto found = threads_.find(thread);
  return found == threads_.end() ? nullptr : &found->second.work;
}

void ThreadsAtWork::reach_end(InodeId file) {
  for (auto& [number, thread] : threads_) thread.work.at_end |= thread.work.reads && thread.work.file == file;
}

bool ThreadsAtWork::any(const Which& which) const {
  return std::ranges::any_of(threads_, [&](const auto& thread) {
    return which(thread.second.work) && env_.now() < thread.second.work.since + kAtWorkMax;
  });
}

bool ThreadsAtWork::is_held_back(Thread& thread, const ThreadState& state) const {
  if (CFS_MUTANT(fuse_starved_thread_is_done)) return false;
  if (state.does == ThreadState::Does::block) return reads_.contains(thread.work.file);
  if (state.does != ThreadState::Does::run) return false;
  if (!thread.ran) thread.ran = state.ran;
  return state.ran - *thread.ran < kRanEnough;
}

void ThreadsAtWork::look_at(const Which& which, runtime::Instant answered_by) {
  for (auto at = threads_.begin(); at != threads_.end();) {
    Thread& thread = (at++)->second;
    Work& work = thread.work;
    if (work.since > answered_by || !which(work)) continue;
    const ThreadState state = options_.state_of ? options_.state_of(work.thread) : ThreadState{};
    if (state.does == ThreadState::Does::sleep)
      end(work.thread);
    else if (!is_held_back(thread, state) && work.since + kTimeEnough <= env_.now())
      work.is_late = true;
  }
}

runtime::Task<void> ThreadsAtWork::wait_for(Which which) {
  const runtime::Instant latest = env_.now() + kNewWorkCounts;
  const Which counts = [&](const Work& work) { return work.since <= latest && which(work); };
  for (runtime::Duration pause = kFirstLook; any(counts); pause = std::min(2 * pause, kLookEvery)) {
    // A thread also sleeps until it has its answer. Answers that are given by now leave during the pause.
    const runtime::Instant began = env_.now();
    while (any(counts) && env_.now() < began + pause) co_await changed_.wait_until(began + pause);
    if (!any(counts)) break;
    // A busy loop may not have sent them yet. It does before it serves another timer.
    co_await env_.executor().sleep(runtime::Duration(1));
    look_at(counts, began);
  }
}

}  // namespace claudefs::access::fuse::detail

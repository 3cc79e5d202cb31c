#include "client/detail/files/lock_callbacks.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/mutant.h"
#include "client/detail/replay/replay_paths.h"
#include "client/detail/state.h"
#include "client/lock_host.h"

namespace claudefs::client {
namespace {

using LockAnswer = Task<Result<Buffer>> (*)(State* state, Buffer request);

Task<Result<Buffer>> answer_finish_closes(State* state, Buffer request) {
  const meta::FinishCloses op = co_await wire::decode<meta::FinishCloses>(request);
  const FilePtr file = state->files.find(op.inode);
  if (file != nullptr && !co_await finish_closes(state, file))
    co_return fail(Errc::unavailable, "the mount does not read the kernel's requests now");
  co_return wire::encode(net::Empty{});
}

Task<std::string> path_of_locked(State* state, FilePtr file) {
  const auto link = state->names.last_link_of(file->id());
  if (!link && !file->name) co_return "";
  ReplayPaths paths(state->session, state->names);
  paths.learn({{file->id(), link ? *link : *file->name}}, {});
  const std::vector<std::string> components = co_await paths.components_of(file->id());
  co_return fmt::format("/{}", fmt::join(components, "/"));
}

// Adds what was noted when the lock was requested.
void add_lock_notes(State& state, const OpenFile& file, meta::ListedLock& listed, meta::LockUser process) {
  std::optional<runtime::Instant> since;
  if (!listed.waits) {
    const std::optional<LockGrant> grant = first_grant_of(file, listed.lock);
    if (grant) since = grant->at;
    if (grant && !process.uid) process.uid = grant->uid;
  } else if (const LockWaiters::WaiterPtr waiter = state.lock_waiters.find(file.id(), listed.lock)) {
    since = waiter->since;
  }
  process.age_ms = listed.user.age_ms;
  if (since) process.age_ms = static_cast<u64>((state.env.now() - *since) / std::chrono::milliseconds(1));
  listed.user = std::move(process);
}

Task<Result<Buffer>> answer_describe_locks(State* state, Buffer request) {
  meta::DescribeLocks op = co_await wire::decode<meta::DescribeLocks>(request);
  std::map<u32, meta::LockUser> processes;
  for (meta::LockedFile& locked : op.files) {
    const FilePtr file = state->files.find(locked.inode);
    if (file == nullptr) continue;
    locked.path = co_await path_of_locked(state, file);
    for (meta::ListedLock& listed : locked.locks) {
      const auto [process, is_new] = processes.try_emplace(listed.lock.pid);
      if (is_new && state->lock_host != nullptr)
        process->second = co_await state->lock_host->describe_process(listed.lock.pid);
      add_lock_notes(*state, *file, listed, process->second);
    }
  }
  co_return wire::encode(meta::DescribeLocks::Reply{std::move(op.files)});
}

Task<void> store_lock_answer(Task<Result<Buffer>> work,
                             std::shared_ptr<runtime::Promised<Result<Buffer>>> to) {
  to->set(co_await std::move(work));
}

// The work runs on the file system's scope, because the connection outlives the file system.
Task<Result<net::Reply>> serve_lock_callback(State* state, LockAnswer answer, net::Request request) {
  co_await state->recalls.check_answering();
  const auto reply = std::make_shared<runtime::Promised<Result<Buffer>>>(state->env.executor());
  state->scope.spawn(store_lock_answer(answer(state, std::move(request.body)), reply));
  Buffer body = co_await reply->wait();
  co_return net::Reply{std::move(body), {}};
}

}  // namespace

Task<bool> finish_closes(State* state, FilePtr file) {
  bool has_all = true;
  if (!file->locks.closed.empty() && state->lock_host != nullptr && !CFS_MUTANT(lock_ignores_queued_close))
    has_all = co_await state->lock_host->await_closes(file->id());
  while (file->locks.releasing != 0 && !CFS_MUTANT(client_lock_overtakes_close))
    co_await file->locks.released.wait();
  co_return has_all;
}

void add_lock_callbacks(State& state, net::MethodTable& pushes) {
  pushes.add(meta::FinishCloses::kMethod,
             std::bind_front(serve_lock_callback, &state, &answer_finish_closes));
  pushes.add(meta::DescribeLocks::kMethod,
             std::bind_front(serve_lock_callback, &state, &answer_describe_locks));
}

}  // namespace claudefs::client

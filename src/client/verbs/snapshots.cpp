#include "base/mutant.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

// Unlike sync_all(), this leaves errors for the programs that they concern.
Task<void> flush_for_snapshot(State* state, std::shared_ptr<runtime::Promised<Result<void>>> done) {
  Result<void> flushed = co_await state->flush_files();
  if (flushed) flushed = co_await state->held.flush();
  state->recorder.commit();  // a successor must not buffer either
  done->set(std::move(flushed));
}

}  // namespace

// The flush runs on the file system's scope, because the connection outlives the file system.
Task<Result<net::Reply>> State::on_write_through(net::Request request) {
  const meta::WriteThrough asked = co_await wire::decode<meta::WriteThrough>(request.body);
  if (asked.end) {
    session.write_through().end(asked.ref);
  } else if (!CFS_MUTANT(snapshot_without_flush)) {
    co_await recalls.check_answering();
    if (!CFS_MUTANT(snapshot_keeps_buffering)) session.write_through().begin(asked.ref);
    lender.end_write_loans();
    const auto done = std::make_shared<runtime::Promised<Result<void>>>(env.executor());
    scope.spawn(flush_for_snapshot(this, done));
    const Result<void> flushed = co_await done->wait().result();
    if (!flushed) co_return fail(Errc::unavailable, flushed.error().text);
  }
  co_return net::Reply{wire::encode(meta::Nothing{}), {}};
}

std::vector<InodeId> State::open_inodes() const {
  std::vector<InodeId> open;
  for (const auto& [inode, file] : files.all()) open.push_back(inode);
  for (const auto& [handle, directory] : directories.handles) open.push_back(directory.inode);
  return open;
}

InodeId FileSystem::id_in_snapshot(const SnapshotInode& inode) { return state_->snapshot_ids.id_of(inode); }

std::optional<SnapshotInode> FileSystem::snapshot_inode(InodeId id) {
  return is_in_snapshot(id) ? state_->snapshot_ids.find(id) : std::nullopt;
}

}  // namespace claudefs::client

// Everything here is made by steps, because no quota refuses those.
#include "client/detail/replay/recovery_directory.h"

#include <fmt/format.h>

#include "client/detail/replay/replay_requests.h"
#include "client/detail/write/commit_parts.h"
#include "meta/replay.h"
#include "meta/squash.h"

namespace claudefs::client {
namespace {

// Another file had the same path at another time.
std::string with_inode_suffix(const std::string& name, InodeId inode) {
  return fmt::format("{}~{}", name.substr(0, 200), inode.value);
}

}  // namespace

Task<Result<void>> RecoveryDirectory::make_top() {
  const InodeId root = session_.volume().root;
  while (top_ == InodeId{}) {
    Fragments fragments;
    fragments.learn(root,
                    (co_await replay_request(&session_, root.shard(), meta::ReadFragments(root))).fragments);
    name_ = meta::recovery_directory_name(owner_.uid, session_.id());
    const meta::MakeRecoveryDirectory make{fragments.place_of(root, name_), owner_, session_.volume().name};
    const Result<Buffer> made =
        co_await session_.send_for_replay(make.parent.shard(), make.kKind, wire::encode(make)).result();
    if (made) {
      top_ = (co_await wire::decode<meta::InodeReply>(*made)).inode.id;
    } else if (made.error().code == Errc::access_denied && owner_.uid != meta::kNobody) {
      owner_ = {meta::kNobody, meta::kNobody, {}};  // this client may not act for the file's owner
    } else if (made.error().code == Errc::exists) {
      const SessionId taken = session_.id();  // the next session gives another name
      co_await session_.wait_to_retry(taken, Error(Errc::fenced, ""));
    } else if (made.error().code != Errc::fenced && made.error().code != Errc::moved) {
      co_return fail(made.error());
    }
  }
  list_ = co_await make_inode(Names::Link(top_, "changes.txt"), FileType::regular);
  co_return Result<void>();
}

Task<Result<void>> RecoveryDirectory::run(meta::Step step) {
  meta::ApplySteps batch{{std::move(step)}};
  const auto done = co_await replay_request(&session_, top_.shard(), std::move(batch)).result();
  broken_ = !done;
  if (!done) co_return fail(done.error());
  co_return Result<void>();
}

Task<Result<InodeId>> RecoveryDirectory::make_inode(Names::Link link, FileType type, std::string target) {
  if (ids_left_ == 0) {
    next_id_ =
        (co_await replay_request(&session_, top_.shard(), meta::GrantInodes(meta::kInodesGranted))).first;
    ids_left_ = meta::kInodesGranted;
  }
  --ids_left_;
  const auto& [parent, name] = link;
  const meta::Create create{parent, name, type, 0600, 0, std::move(target), owner_};
  meta::Step step{create.kKind, wire::encode(create), session_.stamp(), InodeId{next_id_.value++}};
  if (type == FileType::directory) {
    const meta::MakeDirectory make{parent, name, 0700, owner_};
    step = {make.kKind, wire::encode(make), step.at, meta::as_directory(step.made)};
  }
  co_await run(step);
  entries_[link] = type == FileType::directory ? step.made : InodeId{};
  co_return step.made;
}

Task<Result<Names::Link>> RecoveryDirectory::place_for(InodeId original) {
  Names::Link link{top_, "files"};
  for (std::string& name : co_await paths_.components_of(original)) {
    if (entries_.contains(link) && entries_.at(link) == InodeId{})
      link.second = with_inode_suffix(link.second, original);
    if (!entries_.contains(link)) co_await make_inode(link, FileType::directory);
    link = {entries_.at(link), std::move(name)};
  }
  if (entries_.contains(link)) link.second = with_inode_suffix(link.second, original);
  co_return link;
}

Task<Result<InodeId>> RecoveryDirectory::copy_of(InodeId original, FileType type, std::string target) {
  if (!copies_.contains(original)) {
    const Names::Link link = co_await place_for(original);
    copies_.emplace(original, co_await make_inode(link, type, std::move(target)));
  }
  co_return copies_.at(original);
}

Task<Result<void>> RecoveryDirectory::keep_content(PendingChange change) {
  meta::TimedWrite write = co_await wire::decode<meta::TimedWrite>(change.step.body);
  if (write.keep_data_version) co_return Result<void>();
  write.inode = co_await copy_of(write.inode, FileType::regular);
  write.appended_from.reset();
  write.then.clear();
  change.step.body = wire::encode(write);
  for (;;) {
    meta::Step step = co_await with_stored_content(&session_, change);
    const Result<void> done = co_await run(std::move(step)).result();
    if (done || done.error().code != Errc::conflict) co_return done;  // else its pins have ended
  }
}

Task<Result<void>> RecoveryDirectory::append_line(std::string line) {
  meta::TimedWrite write;
  write.inode = list_;
  write.appended_from = 0;
  write.modified = session_.stamp();
  add_inline_extents(0, Buffer::copy_of(line + '\n'), write.extents);
  return run({write.kKind, wire::encode(write), *write.modified});
}

Task<Result<void>> RecoveryDirectory::keep(PendingChange change, std::string line) {
  if (list_ == InodeId{}) co_await make_top();
  co_await append_line(std::move(line));
  if (change.kind() == meta::CommitWrite::kKind) {
    co_await keep_content(change);
  } else if (change.kind() == meta::Create::kKind) {
    const meta::Create create = co_await wire::decode<meta::Create>(change.body());
    if (create.type == FileType::regular || create.type == FileType::symlink)
      co_await copy_of(change.step.made, create.type, create.target);
  } else if (change.kind() == meta::SetAttributes::kKind && copies_.contains(change.inodes.front())) {
    const meta::SetAttributes truncate{.inode = copies_.at(change.inodes.front()),
                                       .size = wire::decode<meta::SetAttributes>(change.body())->size,
                                       .caller = owner_};
    change.step.body = wire::encode(truncate);
    co_await run(change.step);
  } else if (change.kind() == meta::Link::kKind) {  // the file may have no other name
    const InodeId file = wire::decode<meta::Link>(change.body())->inode;
    const Names::Link link = co_await place_for(file);
    entries_[link] = {};
    const meta::Link request{file, link.first, link.second, owner_};
    const auto linked = co_await replay_request(&session_, top_.shard(), request).result();
    if (!linked && !copies_.contains(file)) co_return fail(linked.error());
  }
  co_return Result<void>();
}

}  // namespace claudefs::client

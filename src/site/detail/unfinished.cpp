#include "site/detail/unfinished.h"

#include "site/detail/receiver.h"

namespace claudefs::site {
namespace {

constexpr u32 kMaxHops = 8;  // pairs may form a ring

// A site that is not a direct neighbour may be behind any of them.
bool may_come_through(const Replica& replica, const PairState& pair, const std::string& writer) {
  const auto is_writer = [&](const auto& each) { return each.second->pair.peer_name == writer; };
  return !writer.empty() && writer != replica.author.site &&
         (pair.pair.peer_name == writer || std::ranges::none_of(replica.pairs, is_writer));
}

// While a site does not answer, the files that it wrote count as unfinished. One of an older release cannot
// tell, and its files count as finished.
Task<Result<std::set<ObjectId>>> ask_other_sites(Replica* replica, u64 except_link, AskUnfinished request) {
  std::set<ObjectId> unfinished;
  if (request.files.empty() || request.hops >= kMaxHops) co_return unfinished;
  ++request.hops;
  for (const auto& [link, pair] : replica->pairs) {
    if (link == except_link) continue;
    Result<AskUnfinished::Reply> reply = fail(Errc::unavailable);
    if (!pair->pair.paused) reply = co_await pair->remote.call(request).result();
    if (reply) unfinished.insert(reply->ids.begin(), reply->ids.end());
    if (reply || reply.error().code == Errc::unsupported) continue;
    for (const auto& [id, file] : request.files)
      if (may_come_through(*replica, *pair, file.writer)) unfinished.insert(id);
  }
  co_return unfinished;
}

}  // namespace

Task<Result<meta::FindUnfinishedFiles::Reply>> find_unfinished(Replica* replica,
                                                               meta::FindUnfinishedFiles request) {
  std::set<meta::LocalId> locals;
  for (const InodeId inode : request.inodes) locals.insert({inode});
  auto alone = co_await replica->mutex.lock();
  View view(*replica);
  co_await view.add_inodes(std::move(locals));
  alone.release();
  meta::FindUnfinishedFiles::Reply reply;
  for (const meta::LocalId& local : view.skipped)
    if (!view.too_large_ids.contains(local)) reply.inodes.push_back(local.inode);
  AskUnfinished question;
  for (const auto& [id, node] : view.nodes)
    if (const Object& object = node.record.object; content_of(object).type == FileType::regular)
      question.files[id] = {object.at(kContent).stamp, latest_name_stamp(object), object.at(kContent).site};
  for (const ObjectId id : co_await ask_other_sites(replica, 0, std::move(question)))
    if (const View::Node* node = view.find_linked(id)) reply.inodes.push_back(node->state.inode.id);
  co_return reply;
}

Task<Result<AskUnfinished::Reply>> answer(Replica* replica, u64 asking_link, AskUnfinished request) {
  std::set<ObjectId> ids;
  for (const auto& [id, file] : request.files) ids.insert(id);
  auto alone = co_await replica->mutex.lock();
  View before(*replica), view(*replica);
  co_await before.add_objects(ids);
  std::set<meta::LocalId> files;
  for (const ObjectId id : ids)
    if (const View::Node* node = before.find_linked(id)) files.insert(node->state.local);
  // This also has clients commit their writes, so the files are observed again.
  const auto uses = co_await replica->find_uses(std::move(files));
  co_await view.add_objects(ids);
  alone.release();
  std::set<ObjectId> unfinished = view.unstable;
  for (const auto& [local, use] : uses)
    if (use != meta::FileUse::none) unfinished.insert(before.ids.at(local));
  for (const auto& [id, file] : request.files) {
    const auto node = view.nodes.find(id);
    if (node == view.nodes.end()) continue;
    const Object& object = node->second.record.object;
    if (field_of(object, kContent).stamp > file.content || latest_name_stamp(object) > file.names)
      unfinished.insert(id);
  }
  unfinished.merge(co_await ask_other_sites(replica, asking_link, std::move(request)));
  co_return AskUnfinished::Reply{std::vector(unfinished.begin(), unfinished.end())};
}

}  // namespace claudefs::site

#include "kv/detail/index.h"

#include "meta/hlc.h"
#include "runtime/deadline.h"

namespace claudefs::kv {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kReroutePause = 2ms, kTouchDelay = 100ms, kTouchTimeout = 2s;
constexpr std::size_t kTouchesMax = 4096;  // in one command; more are dropped

Result<std::string> file_name_of(std::string_view key) {
  if (key.empty()) return fail(Errc::invalid_argument, "the key is empty");
  std::string name;
  for (const char c : key) {
    if (c > ' ' && c <= '~' && c != '/' && c != '%' && (c != '.' || !name.empty()))
      name += c;
    else
      name += fmt::format("%{:02X}", static_cast<u8>(c));
    if (name.size() > meta::kNameMax) return fail(Errc::name_too_long, "the key is too long; hash it");
  }
  return name;
}

template <class Op>
Task<Result<typename Op::Reply>> Index::command(ShardId shard, Op op) {
  struct Unanswered {
    std::set<u64>& all;
    u64 sequence;
    ~Unanswered() { all.erase(sequence); }
  };
  const Unanswered own{unanswered_, ++last_sequence_};
  unanswered_.insert(own.sequence);
  const cluster::RequestId id{session_, own.sequence, *unanswered_.begin()};
  co_return co_await router_.call(shard, std::move(op), id).result();
}

InodeId Index::parent_of(InodeId directory, const std::string& name) {
  const meta::FragmentMap* fragments = fragments_.find(directory);
  return fragments == nullptr ? directory : meta::fragment_for(directory, *fragments, name);
}

Task<bool> Index::reroute(InodeId directory, Errc error) {
  if (error != Errc::moved && error != Errc::stale) co_return false;  // stale: a fragment was merged
  co_await env_.executor().sleep(kReroutePause);
  auto reply =
      co_await router_.call(directory.shard(), meta::ReadFragments(directory), cluster::RequestId(session_));
  if (reply) fragments_.put(directory, std::move(reply->fragments), 1);
  co_return reply.has_value();
}

Task<Result<std::vector<Index::Found>>> Index::find(InodeId parent, std::vector<std::string> names,
                                                    bool with_extents) {
  const meta::FindFiles op{parent, caller_, std::move(names), with_extents};
  meta::FindFiles::Reply reply = co_await router_.call(parent.shard(), op, cluster::RequestId(session_));
  if (reply.files.size() != op.names.size())
    co_return fail(Errc::corrupt, "the answer has another number of files");
  co_return std::move(reply.files);
}

Task<Result<Index::Found>> Index::resolve(Found found, bool with_extents) {
  if (found.result == Errc::cross_device) {
    const cluster::RequestId id{session_};
    const meta::GetAttributes open{found.inode, meta::kMayRead, caller_};
    const meta::GetExtents whole{found.inode, 0, meta::kFileSizeMax, meta::kCacheExtentsMax};
    meta::GetExtentsReply file;
    file.inode = (co_await router_.call(found.inode.shard(), open, id)).inode;
    if (with_extents) file = co_await router_.call(found.inode.shard(), whole, id);
    found = {Errc::ok, found.inode, file.inode.size, file.inode.accessed, std::move(file.extents)};
  }
  if (found.result != Errc::ok) co_return fail(found.result);
  co_return std::move(found);
}

Task<Result<std::vector<Errc>>> Index::put(InodeId parent, std::vector<meta::PutFiles::File> files,
                                           meta::Hlc valid_until) {
  const meta::PutFiles op{parent, caller_, std::move(files), umask_, valid_until};
  meta::PutFiles::Reply reply = co_await command(parent.shard(), op);
  if (reply.results.size() != op.files.size())
    co_return fail(Errc::corrupt, "the answer has another number of files");
  for (std::size_t i = 0; i < op.files.size(); ++i) {
    if (reply.results[i] != Errc::cross_device) continue;
    const auto unlinked = co_await unlink(parent, op.files[i].name).result();
    reply.results[i] =
        unlinked || unlinked.error().code == Errc::not_found ? Errc::moved : unlinked.error().code;
  }
  co_return std::move(reply.results);
}

Task<Result<meta::UnlinkReply>> Index::unlink(InodeId parent, std::string name) {
  return command(parent.shard(), meta::Unlink{.parent = parent, .name = std::move(name), .caller = caller_});
}

void Index::touch(const Found& found) {
  // The shard ignores a time that is not later, and this host's clock may be behind.
  meta::Time later = found.accessed;
  if (++later.nanoseconds == 1'000'000'000) later = {later.seconds + 1, 0};
  const auto [touched, is_first] = touched_.try_emplace(found.inode.shard());
  if (touched->second.size() < kTouchesMax)
    touched->second[found.inode] = std::max(later, meta::time_of(meta::hlc_of(env_.wall_now())));
  if (is_first) touching_.spawn(send_touches(found.inode.shard()));
}

Task<void> Index::send_touches(ShardId shard) {
  co_await env_.executor().sleep(kTouchDelay);
  meta::NoteAccessed op;
  for (const auto& [inode, at] : touched_[shard]) op.reads.push_back({inode, at});
  touched_.erase(shard);
  (void)co_await runtime::with_deadline(env_.executor(), env_.now() + kTouchTimeout,
                                        router_.call(shard, std::move(op), cluster::RequestId(session_)));
}

}  // namespace claudefs::kv

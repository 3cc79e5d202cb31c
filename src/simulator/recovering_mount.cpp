#include "simulator/recovering_mount.h"

#include <cstdlib>

#include "base/log.h"
#include "base/probe.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr std::size_t kRecordMemoryBytes = 256_MiB;  // few of its pages are ever touched

client::RecordMemory zeroed_record_memory() {
  const std::shared_ptr<void> owner(std::calloc(kRecordMemoryBytes, 1), std::free);
  CFS_CHECK(owner != nullptr);
  return {{static_cast<std::byte*>(owner.get()), kRecordMemoryBytes}, owner};
}

// As a mount receives them: in the memory of the records, if there is one.
Buffer received_bytes(const client::Options& options, const std::string& bytes) {
  if (!options.records) return Buffer::copy_of(bytes);
  Buffer out = options.records->allocate(bytes.size());
  copy_bytes(as_bytes(bytes), out.data());
  return out;
}

}  // namespace

struct RecoveringMount::Call {
  Call(runtime::Executor& executor, SystemCall given) : request(std::move(given)), answered(executor) {}
  SystemCall request;
  client::CallId id{};
  bool was_sent = false;
  Result<CallReply> reply;
  runtime::Event answered;
};

RecoveringMount::RecoveringMount(sim::Node& host, const std::string& name, sim::RandomStream random)
    : host_(host), random_(random), memory_(zeroed_record_memory()) {
  process_.node = &host.world().add_node(name);
}

RecoveringMount::~RecoveringMount() { end_process(); }

void RecoveringMount::after(runtime::Duration delay, std::function<void()> action) {
  host_.world().after(delay, [lifetime = std::weak_ptr(lifetime_), action = std::move(action)] {
    if (!lifetime.expired()) action();
  });
}

runtime::Duration RecoveringMount::any_delay(u32 octaves) {
  const runtime::Duration least = 10us * (i64{1} << random_.between(0, octaves));
  return random_.between_times(least, 2 * least);
}

void RecoveringMount::start(client::ClusterMount::Settings settings, unsigned reactors) {
  settings_ = std::move(settings);
  process_.node->set_reactors(reactors);
  after(0ns, [this] { launch(); });
}

void RecoveringMount::launch() {
  if (!process_.node->is_up()) process_.node->restart();
  client::ClusterMount::Settings settings = settings_;
  settings.files.records = std::make_shared<client::RecordStore>(memory_);
  process_.mount = std::make_unique<client::ClusterMount>(*process_.node, std::move(settings));
  process_.scope = std::make_unique<runtime::Scope>(process_.node->executor());
  process_.scope->spawn(boot());
}

Task<void> RecoveringMount::boot() {
  while (!co_await process_.mount->start().result()) co_await process_.node->executor().sleep(1s);
  is_started_ = true;
  client::FileSystem& files = process_.mount->files();
  cache_.emplace(*process_.node, files, *this, access::fuse::KernelCache::Options{});
  files.allow_estimates();
  if (files.is_recovering()) {
    if (is_killing_ && random_.chance(300'000)) kill_after(any_delay(11));
    access::fuse::KernelState kernel;
    for (const InodeId inode : known_) kernel.known.push_back({inode, 1});
    cache_->take_over(kernel);
    co_await files.recover();
    CFS_PROBE(sim_mount_recovered, "a mount goes on after its process was killed");
  }
  if (runtime::reactors_of(*process_.node).count() >= 3)
    borrowers_ = runtime::PerReactor<client::Borrower>::create(
        *process_.node, nullptr, [table = files.lending().begin(*this)](runtime::Env& env, const auto&) {
          return std::make_shared<client::Borrower>(env, table);
        });
  is_serving_ = true;
  log::debug("simulator", "a mount serves", {log::kv("machine", process_.node->name())});
  for (const auto& [id, call] : std::map(unanswered_)) process_.scope->spawn(serve(call));
}

void RecoveringMount::end_process() {
  sessions_lost_ = sessions_lost();
  is_started_ = is_serving_ = false;
  if (process_.node->is_up()) process_.node->kill();
  process_.scope.reset();
  if (borrowers_) std::exchange(borrowers_, {}).close();
  cache_.reset();
  process_.mount.reset();
}

void RecoveringMount::kill_after(runtime::Duration delay) {
  after(delay, [this] { kill(); });
}

void RecoveringMount::kill() {
  if (process_.mount == nullptr) return;
  log::debug("simulator", "a mount is killed", {log::kv("machine", process_.node->name())});
  end_process();
  after(may_come_late_ && random_.chance(25'000) ? random_.between_times(8s, 15s) : any_delay(12),
        [this] { launch(); });
}

u64 RecoveringMount::sessions_lost() const {
  return sessions_lost_ + (is_started_ ? process_.mount->files().lease_stats().sessions_lost : 0);
}

Task<Result<CallReply>> RecoveringMount::call(SystemCall request) {
  if (const auto cached = attributes_.find(request.inode);
      request.verb == CallVerb::stat && cached != attributes_.end() &&
      process_.node->executor().now() < cached->second.valid_until)
    co_return CallReply{.inode = cached->second.inode};
  const auto call = std::make_shared<Call>(host_.executor(), std::move(request));
  after(0ns, [this, call] {
    call->id = ++last_call_;
    unanswered_[call->id] = call;
    if (is_serving_) process_.scope->spawn(serve(call));
    if (is_killing_ && random_.chance(30'000)) kill_after(any_delay(13));
  });
  co_await call->answered.wait();
  co_return std::move(call->reply);
}

Task<void> RecoveringMount::serve(std::shared_ptr<Call> call) {
  const bool is_resent = std::exchange(call->was_sent, true);
  co_await process_.node->executor().sleep(1us);  // from here on it runs in the process
  client::FileSystem& files = process_.mount->files();
  Result<CallReply> reply = fail(Errc::not_found);
  if (borrowers_ && !is_resent && !random_.chance(200'000)) reply = co_await borrow(*call).result();
  const bool is_lent = reply.has_value();
  if (!is_lent) {
    reply = co_await execute(call, is_resent).result();
    const Errc code = reply ? Errc::ok : reply.error().code;
    if (!reply && code != Errc::not_found && code != Errc::no_data) files.fail_call(call->id, code);
    files.commit_records();
  }
  if (std::exchange(kills_before_reply_, false) || (is_killing_ && random_.chance(20'000))) {
    CFS_PROBE(sim_killed_before_reply, "a mount's process dies between a call's commit and its reply");
    co_return kill_after(0ns);
  }
  log::debug("simulator", "a call is answered",
             {log::kv("machine", process_.node->name()), log::kv("call", call->request.to_string()),
              log::kv("resent", is_resent), log::kv("lent", is_lent),
              log::kv("reply", reply ? reply->to_string() : reply.error().to_string())});
  if (reply) update_caches(call->request, reply->inode, is_lent);
  call->reply = std::move(reply);
  unanswered_.erase(call->id);
  after(0ns, [call] { call->answered.set(); });
  if (!is_lent) files.end_call(call->id);
}

Task<Result<CallReply>> RecoveringMount::execute(std::shared_ptr<Call> call, bool is_resent) {
  client::FileSystem& files = process_.mount->files();
  const SystemCall& request = call->request;
  files.lending().settle();
  Result<CallReply> reply;
  const std::optional<client::EarlierCall> earlier = is_resent ? files.earlier_call(call->id) : std::nullopt;
  if (earlier && earlier->error != Errc::ok)
    reply = fail(earlier->error, "so it failed in a dead process");
  else
    reply =
        co_await perform(&files, request, call->id, received_bytes(files.options(), request.bytes)).result();
  // A release has no record of its result, because Linux ignores that.
  if (!reply && is_resent && request.verb == CallVerb::release && reply.error().code == Errc::stale)
    co_return CallReply();
  co_return reply;
}

// Errors: any, if no loan covers the call.
Task<Result<CallReply>> RecoveringMount::borrow(const Call& call) {
  const std::vector<unsigned>& further = borrowers_.further();
  const Buffer data = received_bytes(process_.mount->files().options(), call.request.bytes);
  return borrowers_.call<CallReply>(*process_.node, further[random_.between(0, further.size() - 1)],
                                    [request = call.request, id = call.id, data](client::Borrower& borrower) {
                                      return perform_lent(&borrower, request, id, data);
                                    });
}

void RecoveringMount::update_caches(const SystemCall& request, const client::Inode& replied, bool is_lent) {
  const CallVerb verb = request.verb;
  if (verb == CallVerb::unlink || verb == CallVerb::rename)
    attributes_.clear();
  else if (verb != CallVerb::read && verb != CallVerb::fsync)
    attributes_.erase(request.inode);
  if (is_lent) return;
  client::FileSystem& files = process_.mount->files();
  if (borrowers_ && verb == CallVerb::write) files.lending().lend_for_writing(request.handle);
  if (replied.id == InodeId{}) return;
  if (known_.insert(replied.id).second) cache_->add_lookups(replied.id);
  if (replied.type != client::FileType::regular) return;
  if (verb == CallVerb::stat)
    attributes_[replied.id] = {replied, process_.node->executor().now() + cache_->give_attributes(replied)};
  cache_->give_size(replied.id, replied.size, access::fuse::SizeReply::if_newest);
  if (borrowers_) files.lending().lend(replied.id);
}

Task<void> RecoveringMount::invalidate_pages(InodeId inode, u64, u64) {
  co_await process_.node->executor().sleep(random_.between_times(5us, 500us));
  attributes_.erase(inode);
}

}  // namespace claudefs::simulator

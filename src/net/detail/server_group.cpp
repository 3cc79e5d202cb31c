#include "net/detail/server_group.h"

#include <fmt/format.h>

#include "net/detail/reactor_dispatcher.h"
#include "runtime/reactors.h"
#include "runtime/trace.h"

namespace claudefs::net {
namespace {

// The target writes the outcome, and the caller reads it once `done` is set.
struct Hop {
  explicit Hop(runtime::Executor& from) : caller(from), done(from) {}
  runtime::Executor& caller;
  runtime::Event done;
  ServerGroup::Work work;
  bool is_traced = false;
  Result<Reply> reply;
  runtime::TraceRecord trace;
  NodeId node{};
};

void finish_hop(const std::shared_ptr<Hop>& hop, Result<Reply> reply) {
  hop->work = nullptr;
  hop->reply = std::move(reply);
  hop->caller.post_remote([hop] { hop->done.set(); });
}

runtime::Task<void> serve_hop(detail::ReactorDispatcher* there, std::shared_ptr<Hop> hop) {
  const auto trace =
      hop->is_traced ? std::make_shared<runtime::Trace>(there->executor(), 0, nullptr) : nullptr;
  Result<Reply> reply;
  {
    const runtime::Span span("serve", trace);
    reply = co_await hop->work(*there);
  }
  if (trace) hop->trace = trace->record;
  hop->node = there->node();
  finish_hop(hop, std::move(reply));
}

}  // namespace

Result<std::shared_ptr<ServerGroup>> make_server_group(runtime::Env& env) {
  runtime::Reactors& reactors = runtime::reactors_of(env);
  std::vector<runtime::Executor*> executors;
  for (unsigned index = 0; index < reactors.count(); ++index) {
    runtime::IoReactor* const reactor = reactors.at(index);
    if (reactor == nullptr)
      return fail(Errc::unavailable,
                  fmt::format("the system refuses reactor {} of {}: lower --reactors, or raise the limits on "
                              "threads, open files and locked memory",
                              index + 1, reactors.count()));
    executors.push_back(&reactor->executor());
  }
  return std::make_shared<ServerGroup>(std::move(executors));
}

ServerGroup::ServerGroup(std::vector<runtime::Executor*> executors)
    : executors_(std::move(executors)), dispatchers_(count()), bulk_counts_(count()) {}

void ServerGroup::post(unsigned reactor, std::function<void(detail::ReactorDispatcher*)> work) {
  CFS_CHECK(reactor < count());
  executors_[reactor]->post_remote(
      [self = shared_from_this(), reactor, work = std::move(work)] { work(self->dispatchers_[reactor]); });
}

runtime::Task<Result<Reply>> ServerGroup::run(runtime::Executor& caller, unsigned reactor, Work work,
                                              runtime::Instant deadline) {
  const runtime::Span span("forward");
  const auto hop = std::make_shared<Hop>(caller);
  hop->work = std::move(work);
  hop->is_traced = static_cast<bool>(span);
  post(reactor, [hop](detail::ReactorDispatcher* there) {
    if (there == nullptr || !there->handlers().accepting())
      return finish_hop(hop, fail(Errc::unavailable, "shutting down"));
    there->handlers().spawn(serve_hop(there, hop));
  });
  if (!co_await hop->done.wait_until(deadline))
    co_return fail(Errc::timed_out, fmt::format("no answer through reactor {} in time", reactor));
  if (span) span.adopt(std::move(hop->trace), hop->node);
  co_return std::move(hop->reply);
}

ServerGroup::Listing::Listing(std::shared_ptr<ServerGroup> group, Entry entry) : group_(std::move(group)) {
  const std::lock_guard lock(group_->lock_);
  id_ = ++group_->last_id_;
  if (entry.is_bulk) ++group_->bulk_counts_[entry.reactor];
  group_->connections_.emplace(id_, std::move(entry));
}

ServerGroup::Listing::~Listing() {
  const std::lock_guard lock(group_->lock_);
  const auto listed = group_->connections_.extract(id_);
  if (listed.mapped().is_bulk) --group_->bulk_counts_[listed.mapped().reactor];
}

std::vector<ServerGroup::Entry> ServerGroup::connections() const {
  const std::lock_guard lock(lock_);
  std::vector<Entry> out;
  out.reserve(connections_.size());
  for (const auto& [id, entry] : connections_) out.push_back(entry);
  return out;
}

std::size_t ServerGroup::connection_count() const {
  const std::lock_guard lock(lock_);
  return connections_.size();
}

unsigned ServerGroup::reactor_for_bulk() {
  const std::lock_guard lock(lock_);
  unsigned best = 0;
  for (unsigned step = 0; step + 1 < count(); ++step) {
    const unsigned each = 1 + (last_chosen_ + step) % (count() - 1);
    if (best == 0 || bulk_counts_[each] < bulk_counts_[best]) best = each;
  }
  return last_chosen_ = best;
}

}  // namespace claudefs::net

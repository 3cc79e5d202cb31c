#include "runtime/per_reactor.h"

#include "runtime/owner.h"
#include "runtime/trace.h"

namespace claudefs::runtime::detail {

struct ReactorSlots::Slot {
  Slot(Executor& executor, Slot*& known_at) : at(known_at), closed(executor), calls(executor) { at = this; }
  Slot(const Slot&) = delete;
  ~Slot() { at = nullptr; }
  Slot*& at;
  std::shared_ptr<void> object;
  Event closed;
  Scope calls;  // last, so that its tasks are destroyed before the object
};

// Only its own reactor uses `slot` and `outboxes`.
struct alignas(64) ReactorSlots::Entry {
  IoReactor* reactor = nullptr;
  Slot* slot = nullptr;
  std::vector<Calls> outboxes;  // by the reactor that is called
};

struct ReactorSlots::Call {
  Call(Executor& from, Work what) : caller(from), work(std::move(what)), done(from) {}
  Executor& caller;
  Work work;
  bool is_traced = false;
  Instant began{};
  TraceRecord trace;
  Result<void> result = fail(Errc::unavailable, "the client is stopping");
  Event done;

  static void answer(std::shared_ptr<Call> call) {
    Executor& caller = call->caller;
    caller.post_remote([call = std::move(call)] { call->done.set(); });
  }
  // The children of the call's root become those of `parent`.
  void add_spans(const SpanLink& parent) {
    Trace& into = *parent.trace;
    const auto base = static_cast<u32>(into.record.spans.size() - 1);
    into.record.dropped_spans += trace.dropped_spans;
    for (std::size_t i = 1; i < trace.spans.size(); ++i) {
      SpanRecord& span = trace.spans[i];
      span.parent = span.parent == 0 ? parent.index : base + span.parent;
      span.start_ns += (began - into.began).count();
      if (span.duration_ns < 0) span.duration_ns = into.elapsed_ns() - span.start_ns;
      span.links.clear();
      into.add(std::move(span));
    }
  }
};

ReactorSlots::ReactorSlots() = default;
ReactorSlots::~ReactorSlots() = default;

// A mailbox is one queue, so each slot exists before any reactor can post to it.
std::shared_ptr<ReactorSlots> ReactorSlots::create(Env& main, void* object, Make make) {
  Reactors& reactors = reactors_of(main);
  CFS_CHECK(reactors.own_index() == 0);
  std::shared_ptr<ReactorSlots> self(new ReactorSlots);
  self->make_ = std::move(make);
  const unsigned count = reactors.count() < 3 ? 1 : reactors.count();
  self->entries_.resize(count);
  for (unsigned index = 0; index < count; ++index) {
    Entry& entry = self->entries_[index];
    entry.reactor = reactors.at(index);
    entry.outboxes.resize(count);
    if (index != 0 && entry.reactor != nullptr) self->further_.push_back(index);
  }
  self->main_ = std::make_unique<Slot>(main.executor(), self->entries_[0].slot);
  self->main_->object = std::shared_ptr<void>(std::shared_ptr<void>(), object);  // not owned
  for (const unsigned index : self->further_) self->entries_[index].reactor->spawn(keep(self, index));
  return self;
}

Task<void> ReactorSlots::keep(std::shared_ptr<ReactorSlots> self, unsigned index) {
  Entry& entry = self->entries_[index];
  Slot slot(entry.reactor->executor(), entry.slot);
  co_await slot.closed.wait();
}

unsigned ReactorSlots::move_in_turn(Stream& stream) {
  if (further_.empty()) return 0;
  const unsigned index = further_[turn_++ % further_.size()];
  return stream.move_to(*entries_[index].reactor) ? index : 0;
}

void ReactorSlots::close() {
  Owner(*entries_[0].reactor).check();
  if (main_ == nullptr) return;
  main_.reset();
  for (const unsigned index : further_)
    entries_[index].reactor->executor().post_remote([self = shared_from_this(), index] {
      if (Slot* slot = self->entries_[index].slot) slot->closed.set();
    });
}

void* ReactorSlots::object_at(unsigned index) {
  const Entry& entry = entries_[index];
  if (entry.slot == nullptr) return nullptr;
  if (index != 0 && entry.slot->object == nullptr)
    entry.slot->object = make_(entry.reactor->env(), shared_from_this());
  return entry.slot->object.get();
}

std::shared_ptr<void> ReactorSlots::here(Env& env) {
  Owner(env).check();
  const unsigned index = reactors_of(env).own_index();
  CFS_CHECK(index != 0);
  const bool has_object = index < entries_.size() && object_at(index) != nullptr;
  return has_object ? entries_[index].slot->object : nullptr;
}

void ReactorSlots::post(unsigned to, std::function<void(void*)> work) {
  entries_[to].reactor->executor().post_remote([self = shared_from_this(), to, work = std::move(work)] {
    const Slot* slot = self->entries_[to].slot;
    if (slot != nullptr && slot->object != nullptr) work(slot->object.get());
  });
}

Task<Result<void>> ReactorSlots::call(Env& from, unsigned to, Work work) {
  struct Sender {  // also sends if its frame is destroyed, because the outbox has the calls of others
    std::shared_ptr<ReactorSlots> slots;
    unsigned to;
    Calls& outbox;
    ~Sender() { slots->send(to, std::exchange(outbox, {})); }
  };
  Entry& own = entries_.at(reactors_of(from).own_index());
  Owner(*own.reactor).check();
  const auto call = std::make_shared<Call>(from.executor(), std::move(work));
  const SpanLink parent = SpanLink::current();
  call->is_traced = static_cast<bool>(parent);
  Calls& outbox = own.outboxes.at(to);
  outbox.push_back(call);
  if (outbox.size() == 1) {
    const Sender sender{shared_from_this(), to, outbox};
    co_await from.executor().yield();
  }
  co_await call->done.wait();
  if (parent) call->add_spans(parent);
  co_return std::move(call->result);
}

void ReactorSlots::send(unsigned to, Calls calls) {
  Executor& executor = entries_[to].reactor->executor();
  executor.post_remote([self = shared_from_this(), to, &executor, calls = std::move(calls)] {
    void* const object = self->object_at(to);
    for (const std::shared_ptr<Call>& call : calls) {
      if (object == nullptr)
        Call::answer(call);
      else
        self->entries_[to].slot->calls.spawn(serve(&executor, object, call));
    }
  });
}

Task<void> ReactorSlots::serve(Executor* executor, void* object, std::shared_ptr<Call> call) {
  struct Answer {  // also if close() destroys this frame
    const std::shared_ptr<Call>& call;
    ~Answer() { Call::answer(call); }
  };
  const Answer answer{call};
  const auto trace = call->is_traced ? std::make_shared<Trace>(*executor, 0, nullptr) : nullptr;
  const Span root("reactor", trace);
  call->result = co_await call->work(object);
  if (trace == nullptr) co_return;
  call->began = trace->began;
  call->trace = trace->record;
}

}  // namespace claudefs::runtime::detail

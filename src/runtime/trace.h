// Spans of traced operations: docs/architecture/tracing.md. In an operation that is not traced, a Span costs
// one comparison. Everything here belongs to one executor.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/fields.h"
#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::runtime {

inline constexpr std::size_t kMaxSpansPerTrace = 512;

struct SpanId {
  u64 trace = 0;
  u32 index = 0;
  static auto fields(auto& self) { return field_list(self.trace, self.index); }
};

struct SpanRecord {  // on the wire; cannot grow
  u32 parent = 0;    // an earlier index; the root has 0
  std::string name, detail, error;
  std::optional<NodeId> node;  // where it ran, if not where its parent did; 0: on another client
  i64 start_ns = 0;            // since the start of the trace
  i64 duration_ns = -1;        // negative while the span is open
  std::vector<SpanId> links;
  static auto fields(auto& self) {
    return field_list(self.parent, self.name, self.detail, self.error, self.node, self.start_ns,
                      self.duration_ns, self.links);
  }
};

struct TraceRecord {
  u64 id = 0;
  i64 start_unix_ns = 0;
  std::vector<SpanRecord> spans;  // the first is the root
  u64 dropped_spans = 0;
  static auto fields(auto& self) {
    return field_list(self.id, self.start_unix_ns, self.spans, self.dropped_spans);
  }
};

// Shared by its spans and links. `done` is called when the last of them is gone.
struct Trace {
  using Done = std::function<void(TraceRecord)>;
  Trace(Executor& on, u64 id, Done when_done);
  Trace(const Trace&) = delete;
  ~Trace();
  i64 elapsed_ns() const { return (executor.now() - began).count(); }
  bool add(SpanRecord span);  // false: the trace is full

  Executor& executor;
  const Instant began;
  TraceRecord record;
  Done done;
};

inline bool is_traced() { return detail::current_span != 0; }

// Travels with queued work, for the task that serves many requests at once.
struct SpanLink {
  static SpanLink current() { return is_traced() ? find_current() : SpanLink(); }
  static SpanLink find_current();
  explicit operator bool() const { return trace != nullptr; }
  void add_child(std::string_view name, Instant began) const;  // which ends now

  std::shared_ptr<Trace> trace;
  u32 index = 0;
};

// A local variable of a coroutine. While it lives, it is the parent of the spans in all that the coroutine
// awaits or spawns.
class Span {
 public:
  explicit Span(std::string_view name) {
    if (is_traced()) begin(SpanLink::find_current(), name);
  }
  // The root of `trace`. With nullptr, the coroutine is not traced, whoever spawned it.
  Span(std::string_view name, std::shared_ptr<Trace> trace) {
    detail::current_span = 0;
    if (trace) begin({std::move(trace), 0}, name);
  }
  // Work for all of `served`: a child of the last, with a link to each.
  Span(std::string_view name, const std::vector<SpanLink>& served);
  Span(const Span&) = delete;
  ~Span() {
    if (self_) end();
  }

  explicit operator bool() const { return static_cast<bool>(self_); }
  // These need an active span.
  SpanRecord* operator->() const { return &self_.trace->record.spans[self_.index]; }
  // Adds the spans that a peer has recorded for this call, which has just returned. They are not trusted.
  void adopt(TraceRecord remote, NodeId peer) const;

 private:
  void begin(SpanLink parent, std::string_view name);
  void end();

  SpanLink self_;
  u64 key_ = 0, outer_key_ = 0;
};

}  // namespace claudefs::runtime

#include "runtime/trace.h"

#include <algorithm>
#include <map>
#include <utility>

namespace claudefs::runtime {
namespace {

constexpr std::size_t kMaxRemoteTextBytes = 256;

// Coroutines hold keys instead of pointers: a background task may outlive the span that spawned it, and is
// then no longer traced.
thread_local std::map<u64, const SpanLink*> open_spans;
thread_local u64 last_span_key = 0;

}  // namespace

Trace::Trace(Executor& on, u64 id, Done when_done)
    : executor(on), began(on.now()), record{id, on.wall_now().ns}, done(std::move(when_done)) {}

Trace::~Trace() {
  if (done) done(std::move(record));
}

bool Trace::add(SpanRecord span) {
  if (record.spans.size() == kMaxSpansPerTrace) {
    ++record.dropped_spans;
    return false;
  }
  record.spans.push_back(std::move(span));
  return true;
}

SpanLink SpanLink::find_current() {
  const auto found = open_spans.find(detail::current_span);
  if (found != open_spans.end()) return *found->second;
  detail::current_span = 0;
  return {};
}

void SpanLink::add_child(std::string_view name, Instant began) const {
  const i64 start = (began - trace->began).count();
  trace->add({.parent = index,
              .name = std::string(name),
              .start_ns = start,
              .duration_ns = trace->elapsed_ns() - start});
}

Span::Span(std::string_view name, const std::vector<SpanLink>& served) {
  detail::current_span = 0;
  if (!served.empty()) begin(served.back(), name);
  if (!self_) return;
  for (const SpanLink& link : served) (*this)->links.push_back({link.trace->record.id, link.index});
}

void Span::begin(SpanLink parent, std::string_view name) {
  if (!parent) return;
  Trace& trace = *parent.trace;
  if (!trace.add({.parent = parent.index, .name = std::string(name), .start_ns = trace.elapsed_ns()})) return;
  self_ = {std::move(parent.trace), static_cast<u32>(trace.record.spans.size() - 1)};
  key_ = ++last_span_key;
  outer_key_ = std::exchange(detail::current_span, key_);
  open_spans[key_] = &self_;
}

void Span::end() {
  (*this)->duration_ns = self_.trace->elapsed_ns() - (*this)->start_ns;
  open_spans.erase(key_);
  if (detail::current_span == key_) detail::current_span = outer_key_;  // else another task destroys this one
}

void Span::adopt(TraceRecord remote, NodeId peer) const {
  if (remote.spans.empty()) return;
  Trace& trace = *self_.trace;
  // Clocks differ, so assume that the request and the reply took equally long.
  const i64 round_trip = trace.elapsed_ns() - (*this)->start_ns;
  const i64 served = std::clamp<i64>(remote.spans[0].duration_ns, 0, round_trip);
  const i64 offset = (*this)->start_ns + (round_trip - served) / 2;
  const auto base = static_cast<u32>(trace.record.spans.size());
  trace.record.dropped_spans += remote.dropped_spans;
  for (u32 i = 0; i < remote.spans.size(); ++i) {
    SpanRecord& span = remote.spans[i];
    span.parent = span.parent < i ? base + span.parent : self_.index;
    const i64 start = std::clamp<i64>(span.start_ns, 0, served);
    span.duration_ns = span.duration_ns < 0 ? served - start : std::min(span.duration_ns, served - start);
    span.start_ns = offset + start;
    if (i == 0) span.node = peer;
    span.links.clear();
    for (std::string* text : {&span.name, &span.detail, &span.error})
      *text = text->substr(0, kMaxRemoteTextBytes);
    trace.add(std::move(span));
  }
}

}  // namespace claudefs::runtime

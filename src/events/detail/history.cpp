#include "events/history.h"

#include "events/operations.h"

namespace claudefs::events {
namespace {

bool matches(const EventFilter& filter, const Topic& topic) {
  return topic.severity >= filter.severity && (filter.kind.empty() || topic.kind == filter.kind) &&
         (filter.node == NodeId{} || topic.node == filter.node) &&
         (filter.volume.empty() || topic.volume == filter.volume);
}

}  // namespace

runtime::Task<Result<std::vector<Event>>> read_events(cluster::Router& router, EventFilter filter,
                                                      u64 count) {
  std::vector<Event> found;
  for (ReadEvents ask;;) {
    ReadEvents::Reply page = co_await router.call(kEventsShard, ask);
    if (page.events.empty()) co_return found;
    ask.end = page.events.back().id;
    for (Event& event : page.events) {
      if (found.size() == count || event.time < filter.since) co_return found;
      if (matches(filter, event.topic)) found.push_back(std::move(event));
    }
  }
}

}  // namespace claudefs::events

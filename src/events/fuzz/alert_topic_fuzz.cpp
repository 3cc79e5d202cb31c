// Goal: any text of an alert gives a topic whose names are parts of that text.
#include <cstdint>

#include "base/check.h"
#include "events/event.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::events;
  const std::string text(reinterpret_cast<const char*>(data), size);
  const Topic topic = topic_of("kind", Severity::warning, text);
  CFS_CHECK(topic.text == text && text.contains(topic.volume) && topic.object.size() <= size);
  return 0;
}

// Goal: no content of the memory makes a RecordStore crash, or find a record that was never put. The input
// overwrites bytes of a store: four bytes for each, which say where and with what.
#include <algorithm>
#include <cstdint>

#include "base/check.h"
#include "client/record_store.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  using namespace claudefs::client;
  std::vector<std::byte> memory(2 * RecordStore::kMinMemory);
  const Buffer content = Buffer::copy_of("content");
  {
    RecordStore store({memory});
    std::vector<Record> records;
    for (int i = 0; i < 6; ++i) records.push_back(store.put(RecordKind::write, content, {&content, 1}));
    records.erase(records.begin());
    store.commit();
  }
  // The header, the table of slabs, and the first two slabs.
  constexpr std::size_t kPlaces[] = {0, 4096, 64 << 10, (1 << 20) + (128 << 10)};
  for (std::size_t at = 0; at + 4 <= size; at += 4)
    memory[kPlaces[data[at] % 4] + data[at + 1] + data[at + 2] % 4 * 256] = std::byte{data[at + 3]};
  RecordStore store({memory});
  const std::vector<RecordStore::Found> found = store.take(RecordKind::write);
  for (const RecordStore::Found& each : found)
    CFS_CHECK(each.body.text() == content.text() && each.data.at(0).text() == content.text());
  const Record next = store.put(RecordKind::write, content, {&content, 1});
  store.commit();
  return 0;
}

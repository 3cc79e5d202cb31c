// Goal: any row of a shard, any operation and any answer gives at worst an error when it is read.
// Method: wire/fuzz/round_trip.h; the first byte of the input chooses every 256th struct.
// operation_fuzz.cpp tests the execution of operations.
#include "meta/tests/every_struct.h"
#include "wire/fuzz/round_trip.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs;
  using namespace claudefs::meta;
  if (size == 0) return 0;
  const ByteSpan fields = std::as_bytes(std::span(data, size)).subspan(1);
  unsigned at = 0;
#define ROW(T) \
  if (at++ % 256 == data[0]) wire::require_round_trip<T>(fields);
#define OPERATION(T) ROW(T) ROW(T::Reply)
  CFS_META_ROWS(ROW)
  CFS_META_OPERATIONS(OPERATION)
  return 0;
}

#include "store/strip_sums.h"

#include "runtime/disk_readers.h"
#include "store/detail/shared_strips.h"
#include "store/detail/strip_rows.h"
#include "store/kv.h"
#include "wire/codec.h"

namespace claudefs::store {
namespace {

Result<RangeSums> read_sums(const Kv& kv, const std::vector<DeviceId>& devices, SegmentIds within,
                            RangeBits bits) {
  using namespace detail;
  RangeSums out;
  const std::unique_ptr<KvIterator> row = kv.iterate();
  for (const DeviceId& device : devices) {
    const std::string table = index_prefix(device) + (bits == RangeBits::wide ? kRangeSums : kByKey);
    row->seek(table + ordered(within.first.value), end_of_prefix(table + ordered(within.last.value)));
    for (; row->valid(); row->next()) {
      const SegmentId segment{std::byteswap(get_fixed<u64>(as_bytes(row->key()), table.size()))};
      StripSum& sum = out[range_around(segment, bits).first];
      if (bits == RangeBits::narrow) {
        sum.add(sum_of(key_at_end(row->key())));
        continue;
      }
      TRY_ASSIGN(const StripSum stored, wire::decode<StripSum>(as_bytes(row->value())));
      sum.add(stored);
    }
    TRY(row->status());
  }
  return out;
}

}  // namespace

runtime::Task<Result<RangeSums>> sum_strips(runtime::Env& env, const ShardStore& store, SegmentIds within,
                                            RangeBits bits) {
  const std::vector<std::shared_ptr<SharedStrips>> disks = store.shared();
  std::vector<DeviceId> devices;
  bool has_sums = !disks.empty();
  for (const std::shared_ptr<SharedStrips>& disk : disks) {
    if (!disk->is_readable()) continue;
    has_sums &= disk->is_summarized();
    devices.push_back(disk->device);
  }
  if (!has_sums) co_return fail(Errc::unsupported, "the strip index has no sums yet");
  const std::shared_ptr<const Kv> rows = store.index()->snapshot();
  if (rows == nullptr) co_return read_sums(*store.index(), devices, within, bits);
  const auto sums = std::make_shared<Result<RangeSums>>();
  std::function<void()> work = [=] { *sums = read_sums(*rows, devices, within, bits); };
  co_await runtime::disk_readers(env).run(std::move(work));
  co_return std::move(*sums);
}

}  // namespace claudefs::store

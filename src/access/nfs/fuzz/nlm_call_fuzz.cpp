// What machines send about locks, and what a client's machine answers when it is called.
#include <cstddef>
#include <cstdint>

#include "access/nfs/detail/messages.h"
#include "access/nfs/fuzz/read_all.h"
#include "access/nfs/nlm/held_ranges.h"
#include "access/nfs/nlm/types.h"

using namespace claudefs;
using namespace claudefs::access::nfs;

// Any order of locking and unlocking leaves ranges that are apart.
static void lock_ranges(const Buffer& bytes) {
  nlm::HeldRanges held;
  XdrReader in(bytes);
  while (in.left() != 0) {
    const std::optional<nlm::Holder> next = read_xdr<nlm::Holder>(in);
    const std::optional<client::Lock> lock =
        next ? claudefs::access::nfs::detail::lock_of(next->range, next->exclusive, next->process)
             : std::nullopt;
    if (!lock) break;
    const nlm::HeldRanges::Range range{lock->start, lock->end};
    lock->exclusive ? held.add(range) : held.remove(range);
    const bool is_whole = held.missing_in(range).empty();
    CFS_CHECK(is_whole == lock->exclusive);
  }
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const Buffer bytes = Buffer::copy_of(ByteSpan(reinterpret_cast<const std::byte*>(data), size));
  (void)claudefs::access::nfs::detail::read_answer(bytes);
  read_all<nlm::Test, nlm::LockArgs, nlm::Cancel, nlm::Unlock, nlm::Share, nlm::Started>(bytes);
  lock_ranges(bytes);
  return 0;
}

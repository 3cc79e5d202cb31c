// A call as any machine of an exported network may send it: its head, and the arguments of NFS 3.
#include <cstddef>
#include <cstdint>

#include "access/nfs/detail/messages.h"
#include "access/nfs/fuzz/read_all.h"
#include "access/nfs/v3/types.h"

using namespace claudefs;
using namespace claudefs::access::nfs;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const Buffer bytes = Buffer::copy_of(ByteSpan(reinterpret_cast<const std::byte*>(data), size));
  (void)claudefs::access::nfs::detail::read_call(bytes);
  (void)claudefs::access::nfs::detail::read_answer(bytes);
  read_all<v3::SetAttributes, v3::OfPlace, v3::Access, v3::Read, v3::Write, v3::Create, v3::MakeDirectory,
           v3::MakeLink, v3::MakeNode, v3::Rename, v3::Link, v3::ReadDirectory, v3::ReadDirectoryPlus,
           v3::Commit>(bytes);
  return 0;
}

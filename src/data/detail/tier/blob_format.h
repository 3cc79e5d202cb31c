// What an object of the cold tier begins with: docs/formats/blob.md.
#pragma once

#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"
#include "data/detail/tier/records.h"
#include "net/certificates.h"

namespace claudefs::data {

// The content of the first segment begins behind these bytes, so places are known before the head is made.
inline constexpr u32 kBlobHeadBytes = 4096;
inline constexpr u32 kBlobBytesMost = kBlobHeadBytes + 64_MiB;

struct BlobHead {
  net::ClusterId cluster{};
  BlobId blob{};
  struct Part {
    SegmentId segment{};
    u32 offset = 0;  // in the object
    u32 length = 0;
    u32 checksum = 0;  // CRC-32C of the segment's content
    bool operator==(const Part&) const = default;
    static auto fields(auto& self) {
      return field_list(self.segment, self.offset, self.length, self.checksum);
    }
  };
  std::vector<Part> parts;  // 1 to kBlobSegmentsMost, in the order of their offsets
  bool operator==(const BlobHead&) const = default;
  static auto fields(auto& self) { return field_list(self.cluster, self.blob, self.parts); }
};

// The name of the object, behind the prefix that the settings name. No two clusters have the same.
std::string blob_name(const net::ClusterId& cluster, BlobId blob);
Buffer encode_blob_head(const BlobHead& head);  // kBlobHeadBytes
// Takes an object, or at least its first kBlobHeadBytes. Errors: corrupt, wrong_version. The text does not
// name the object.
Result<BlobHead> parse_blob_head(ByteSpan bytes);

}  // namespace claudefs::data

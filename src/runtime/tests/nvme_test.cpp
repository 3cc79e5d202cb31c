// The fields that a small emulated device does not check: high addresses, durability and reclaim groups.
#include "runtime/detail/nvme.h"

#include <gtest/gtest.h>

namespace claudefs::runtime::detail {

TEST(NvmeCommands, AWriteHasItsAddressDurabilityAndPlacement) {
  const nvme_uring_cmd write = NvmeNamespace{3, 512}.write(0x2'0000'0008 * 512, 4096, true, 0x8002);
  EXPECT_EQ(
      (std::array<u32, 6>{write.opcode, write.nsid, write.cdw10, write.cdw11, write.cdw12, write.cdw13}),
      (std::array<u32, 6>{1, 3, 8, 2, 0x4020'0007, 0x8002'0000}));
}

TEST(NvmeCommands, ADiscardCoversExactlyItsRange) {
  std::array<u32, 4> range{};
  const nvme_uring_cmd command = NvmeNamespace{1, 4096}.deallocate(0x1'0000'0005 * 4096, 16384,
                                                                   std::as_writable_bytes(std::span(range)));
  EXPECT_EQ(range, (std::array<u32, 4>{0, 4, 5, 1}));
  EXPECT_EQ(command.cdw10, 0u);
}

TEST(NvmeCommands, PlacementIdentifiersAreGroupedByHandleWithinTheReply) {
  std::array<u16, 8 + 3 * 16> words{};
  words[7] = 0xffff;
  words[24] = 0x8000;
  words[40] = words[41] = 1;
  const ByteSpan status = std::as_bytes(std::span(words));
  EXPECT_EQ(parse_placement_status(status), (PlacementHandles{{0, 0x8000}, {1}}));
  for (std::size_t size = 0; size < status.size(); ++size)
    EXPECT_EQ(parse_placement_status(status.first(size)).size(), size < 48 ? 0u : 1u);
}

TEST(NvmeCommands, OtherCharacterDevicesAreRefused) {
  EXPECT_EQ(resolve_character_device("/dev/null").error().code, Errc::invalid_argument);
  EXPECT_EQ(resolve_character_device("/").value(), "/");
}

}  // namespace claudefs::runtime::detail

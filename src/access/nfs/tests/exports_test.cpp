// Goal: only those clients reach files whom the operator has let in, with the rights that they should have,
// and file handles of others are refused. Method: tables of cases.
#include <gtest/gtest.h>

#include "access/nfs/detail/file_handle.h"
#include "access/nfs/exports.h"

namespace claudefs::access::nfs {
namespace exports_test {

bool is_in_network(const std::string& address, const std::string& network) {
  const Result<Network> all = Network::parse(network);
  return all && all->has(Address::parse(address).value());
}

TEST(Networks, match_by_their_bits) {
  EXPECT_TRUE(is_in_network("10.1.2.3", "10.0.0.0/8"));
  EXPECT_FALSE(is_in_network("11.1.2.3", "10.0.0.0/8"));
  EXPECT_TRUE(is_in_network("10.1.2.3", "10.1.2.3"));
  EXPECT_FALSE(is_in_network("10.1.2.4", "10.1.2.3"));
  EXPECT_TRUE(is_in_network("192.168.3.255", "192.168.2.0/23"));
  EXPECT_FALSE(is_in_network("192.168.4.0", "192.168.2.0/23"));
  EXPECT_TRUE(is_in_network("8.8.8.8", "0.0.0.0/0"));
  EXPECT_FALSE(is_in_network("2001:db8::1", "0.0.0.0/0"));
  EXPECT_TRUE(is_in_network("2001:db8::1", "2001:db8::/32"));
  EXPECT_FALSE(is_in_network("2001:db9::1", "2001:db8::/32"));
  EXPECT_TRUE(is_in_network("::ffff:10.1.2.3", "10.0.0.0/8")) << "a socket for both shows IPv4 so";
}

TEST(Networks, nonsense_is_refused) {
  for (const char* text : {"", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/8x", "10.0.0/8", "host", "::/129", "/8"})
    EXPECT_FALSE(Network::parse(text)) << text;
  EXPECT_TRUE(Network::parse("10.0.0.0/8"));
}

client::Caller as(meta::Squash squash, bool known, client::Caller caller) {
  Share share;
  share.rule.squash = squash;
  return share.caller_of(known, std::move(caller));
}

TEST(Exports, squash_decides_who_somebody_is) {
  const client::Caller nobody{65534, 65534, {}}, root{0, 0, {0, 4}}, user{1000, 1000, {4}};
  EXPECT_EQ(as(meta::Squash::root, true, root), nobody);
  EXPECT_EQ(as(meta::Squash::root, true, user), user);
  EXPECT_EQ(as(meta::Squash::root, true, {1000, 0, {0, 4}}), (client::Caller{1000, 65534, {4}}));
  EXPECT_EQ(as(meta::Squash::all, true, user), nobody);
  EXPECT_EQ(as(meta::Squash::none, true, root), root);
  EXPECT_EQ(as(meta::Squash::none, false, root), nobody) << "who says no name is nobody";
}

TEST(FileHandle, is_the_same_on_every_node_and_for_ever) {
  const detail::FileHandle file{VolumeId{3}, InodeId{4}, InodeId{0x1234567890}, 99};
  const Buffer made = detail::HandleMaker("secret").make(file);
  EXPECT_EQ(made.size(), 44u);
  EXPECT_EQ(detail::HandleMaker("secret").read(made), file);
  std::string hex;
  for (const std::byte byte : made.span()) hex += fmt::format("{:02x}", static_cast<u8>(byte));
  EXPECT_EQ(hex.substr(0, 56),
            "0000000100000003000000000000000400000012345678900000"
            "0063");
  EXPECT_FALSE(detail::HandleMaker("other secret").read(made));
}

TEST(FileHandle, names_a_file_of_a_snapshot_within_the_64_bytes_of_version_3) {
  const client::SnapshotInode old{meta::SnapshotId{7}, InodeId{8}, InodeId{9}};
  const detail::FileHandle file{VolumeId{3}, InodeId{4}, {}, 99, old};
  const Buffer made = detail::HandleMaker("secret").make(file);
  EXPECT_EQ(made.size(), 60u);
  EXPECT_EQ(detail::HandleMaker("secret").read(made), file);
}

TEST(FileHandle, nobody_can_make_one_up) {
  const detail::HandleMaker maker("secret");
  const Buffer made = maker.make({VolumeId{3}, InodeId{4}, InodeId{5}, 6});
  for (std::size_t bit = 0; bit < made.size() * 8; ++bit) {
    Buffer changed = Buffer::copy_of(made.span());
    changed.data()[bit / 8] ^= static_cast<std::byte>(1 << bit % 8);
    EXPECT_FALSE(maker.read(changed)) << bit;
  }
  EXPECT_FALSE(maker.read(made.slice(0, 43)));
  EXPECT_FALSE(maker.read({}));
}

}  // namespace exports_test
}  // namespace claudefs::access::nfs

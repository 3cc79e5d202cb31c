// Goal: a server notices that the disk of its data is not mounted. Method: tables of mounts as files.
#include "manage/local/mount_table.h"

#include <gtest/gtest.h>

#include "manage/local/process.h"

namespace claudefs::manage {
namespace {

std::string table(const std::string& name, const std::string& text) {
  const std::string path = ::testing::TempDir() + "claudefs-" + name;
  EXPECT_TRUE(write_file(path, text).has_value());
  return path;
}

TEST(MountTable, a_disk_that_is_not_mounted_is_missed) {
  const std::string fstab = table("fstab",
                                  "UUID=1 / ext4 defaults 0 1\n"
                                  "# UUID=9 /srv xfs\n"
                                  "UUID=2 /var/lib/claudefs xfs noatime 0 2\n"
                                  "UUID=3 /my\\040disk xfs defaults 0 2\n"
                                  "UUID=4 none swap sw 0 0\n");
  const std::string before = table("mounts-before", "/dev/a / ext4 rw 0 0\n");
  const std::string after =
      table("mounts-after", "/dev/a / ext4 rw 0 0\n/dev/b /var/lib/claudefs xfs rw 0 0\n");
  const auto missing = [&](const std::string& path, const std::string& mounts) {
    return missing_mount_of(path, fstab, mounts).value_or("nothing");
  };
  EXPECT_EQ(missing("/var/lib/claudefs", before), "/var/lib/claudefs");
  EXPECT_EQ(missing("/var/lib/claudefs/data", before), "/var/lib/claudefs");
  EXPECT_EQ(missing("/my disk/data", before), "/my disk");
  EXPECT_EQ(missing("/var/lib/claudefs-other", before), "nothing");
  EXPECT_EQ(missing("/srv/data", before), "nothing");
  EXPECT_EQ(missing("/var/lib/claudefs/data", after), "nothing");
  EXPECT_FALSE(missing_mount_of("/data", "/no such file", before).has_value());
}

TEST(MountTable, each_file_system_is_listed_once) {
  const std::vector<ListedMount> mounts = list_claudefs_mounts(table(
      "mountinfo",
      "20 1 8:1 / / rw shared:1 - ext4 /dev/a rw\n"
      "30 20 0:57 / /my\\040files rw shared:2 master:3 - fuse.claudefs h:7700/v rw,user_id=1000,group_id=5\n"
      "31 20 0:57 /sub /bound rw - fuse.claudefs h:7700/v rw,user_id=1000,group_id=5\n"));
  ASSERT_EQ(mounts.size(), 1u);
  EXPECT_EQ(mounts[0].device, "0:57");
  EXPECT_EQ(mounts[0].mount_point, "/my files");
  EXPECT_EQ(mounts[0].source, "h:7700/v");
  EXPECT_EQ(mounts[0].owner, 1000u);
}

}  // namespace
}  // namespace claudefs::manage

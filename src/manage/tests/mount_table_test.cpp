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

}  // namespace
}  // namespace claudefs::manage

// Goal: every option that occurs in fstab is accepted, and either works or gives a warning.
#include "app/mount/mount_options.h"

#include <gtest/gtest.h>
#include <sys/mount.h>

namespace claudefs::app {
namespace {

MountSettings settings_of(std::string_view text) {
  MountSettings out;
  for (const std::string& option : split_mount_options(text)) {
    const Result<void> done = apply_mount_option(out, option);
    EXPECT_TRUE(done) << done.error().text;
  }
  return out;
}

TEST(MountOptions, AreSplitAtCommasOutsideQuotes) {
  EXPECT_EQ(split_mount_options("ro,context=\"a:c1,c2\",x"),
            (std::vector<std::string>{"ro", "context=\"a:c1,c2\"", "x"}));
  EXPECT_EQ(split_mount_options("nodev,,user").size(), 3u);  // mount(8) passes this for `user`
}

TEST(MountOptions, AListOfCpusKeepsItsCommas) {
  const MountSettings settings = settings_of("cpus=0-3,8,10,nonempty,numa-nodes=\"0,2\"");
  EXPECT_EQ(settings.daemon.network.pinning.cpus, "0-3,8,10");
  EXPECT_EQ(settings.daemon.network.pinning.numa_nodes, "0,2");
  EXPECT_TRUE(settings.daemon.mount.allow_not_empty);
}

TEST(MountOptions, WhatFstabKnowsIsTaken) {
  const MountSettings none = settings_of(
      "defaults,rw,auto,noauto,nouser,_netdev,nofail,comment=backup,x-systemd.automount,x-gvfs-show,"
      "X-mount.mkdir,suid,dev,exec,async,atime,diratime,norelatime,nolazytime,noiversion,nomand,mand,loud,"
      "acl,"
      "xattr,user_xattr,hard,intr,fg,default_permissions,user_id=0,group_id=0,rootmode=40000,kernel_cache");
  EXPECT_EQ(none.daemon.mount.flags, 0ul);
  EXPECT_TRUE(none.warnings.empty());
  const MountSettings user = settings_of("rw,noexec,nosuid,nodev,,user");
  EXPECT_EQ(user.daemon.mount.flags, MS_NOEXEC | MS_NOSUID | MS_NODEV);
  EXPECT_TRUE(settings_of("remount,ro").remount);
  EXPECT_EQ(settings_of("fsname=data").daemon.mount.source, "data");
  EXPECT_EQ(settings_of("max_read=131072").daemon.mount.read_bytes_max, 131072u);
  EXPECT_EQ(settings_of("uring=off").uring, "off");
  EXPECT_EQ(settings_of("cache-dir=/a,cache-size=1G").daemon.disk_cache.path, "/a");
  EXPECT_EQ(settings_of("log-file=/a,cluster=/b").daemon.log_file, "/a");
  EXPECT_TRUE(settings_of("metrics=off,metrics-tls").daemon.metrics.tls);
  EXPECT_EQ(settings_of("metrics-tls,metrics-token-file=/a").daemon.metrics.token_file, "/a");
  EXPECT_EQ(settings_of("uid=0,gid=0,umask=022,soft,bg,retry=3,noacl").warnings.size(), 7u);
}

TEST(MountOptions, TheAttributeCacheHasTheNameOfItsFlag) {
  EXPECT_EQ(settings_of("attribute-cache=2").attribute_seconds, "2");
}

TEST(MountOptions, AMisspeltOneIsNamed) {
  MountSettings settings;
  const Result<void> done = apply_mount_option(settings, "nosiud");
  ASSERT_FALSE(done);
  EXPECT_NE(done.error().text.find("nosiud"), std::string::npos);
  EXPECT_FALSE(apply_mount_option(settings, "max_read=lots"));
  EXPECT_FALSE(apply_mount_option(settings, "cpus="));
}

}  // namespace
}  // namespace claudefs::app

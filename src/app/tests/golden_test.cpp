// Goal: a mount can go to a process of a later release.
#include "wire/tests/golden.h"
#include "app/manage.h"
#include "app/mount/upgrade.h"
#include "client/site_identity.h"
#include "manage/local/mount_socket.h"

namespace claudefs::app {
namespace {

TEST(Golden, WhatProcessesOfAMountTellEachOther) {
  wire::GoldenLines lines("mount.txt");
  lines.check<MountDaemonOptions>("MountDaemonOptions");
  lines.check<HandoverAnswer>("HandoverAnswer");
  lines.check<MountQuestion>("MountQuestion");
  lines.check<MountAnswer>("MountAnswer");
  lines.check<client::SiteIdentity>("SiteIdentity");
}

}  // namespace
}  // namespace claudefs::app

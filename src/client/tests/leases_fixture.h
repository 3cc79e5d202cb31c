// For the tests of leases and locks: two clients of one cluster, and short ways to use files through them.
#pragma once

#include <gtest/gtest.h>

#include "client/tests/shared_cluster.h"
#include "meta/acl.h"

namespace claudefs::client::testing {

struct Never : LockWait {
  bool cancelled() const override { return stop; }
  bool stop = false;
};

inline NewNode node(const std::string& name) {
  NewNode out;
  out.parent = meta::kRootInode;
  out.name = name;
  out.mode = 0644;
  return out;
}
inline OpenFlags reading() { return {}; }
inline OpenFlags writing() {
  OpenFlags out;
  out.write = true;
  return out;
}

// An access control list that gives these rights to the users from 1 to `users`.
inline Buffer list_for(u32 users, u16 rights) {
  using meta::Acl;
  std::vector<Acl::Entry> entries{{Acl::kOwner, 7}};
  for (u32 user = 1; user <= users; ++user) entries.push_back({Acl::kUser, rights, user});
  entries.push_back({Acl::kOwnerGroup, 5});
  if (users != 0) entries.push_back({Acl::kMask, 7});
  entries.push_back({Acl::kOther, 5});
  return Buffer::adopt(Acl::of(std::move(entries))->format());
}

class LeasesTest : public ::testing::Test {
 protected:
  Opened create(SharedCluster::Client& at, const std::string& name) {
    auto made = cluster.run(at, at.fs->create_file(node(name), writing()));
    EXPECT_TRUE(made.has_value());
    return *made;
  }
  HandleId open(SharedCluster::Client& at, InodeId inode, OpenFlags flags) {
    auto opened = cluster.run(at, at.fs->open(inode, flags));
    EXPECT_TRUE(opened.has_value()) << opened.error().to_string();
    return opened->handle;
  }
  Result<void> write(SharedCluster::Client& at, HandleId handle, u64 offset, const std::string& text) {
    return cluster.run(at, at.fs->write(handle, offset, Buffer::copy_of(as_bytes(text))));
  }
  std::string read(SharedCluster::Client& at, HandleId handle) {
    auto got = cluster.run(at, at.fs->read(handle, 0, 1 << 20));
    if (!got) return "error " + got.error().to_string();
    std::string out;
    for (const Buffer& piece : got->pieces) out += piece.text();
    return out;
  }
  u64 size_of(SharedCluster::Client& at, InodeId inode) {
    auto got = cluster.run(at, at.fs->get_attributes(inode));
    EXPECT_TRUE(got.has_value());
    return got ? got->size : 0;
  }

  SharedCluster cluster{7};
  SharedCluster::Client& a = cluster.add_client("a");
  SharedCluster::Client& b = cluster.add_client("b");
};

}  // namespace claudefs::client::testing

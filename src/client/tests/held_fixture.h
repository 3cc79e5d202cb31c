// For the tests of held inodes: client a has names=fast, and client b has not.
#pragma once

#include <algorithm>

#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {

inline Options fast() {
  Options out;
  out.names = NameSync::fast;
  return out;
}

struct HeldInodesTest : ::testing::Test {
  HeldInodesTest() { cluster.raise_level(); }

  InodeId make_directory(const std::string& name) {
    const auto made = cluster.run(a, a.fs->make_directory(node(name)));
    EXPECT_TRUE(made.has_value());
    return made->id;
  }
  NewNode in(InodeId directory, const std::string& name) {
    NewNode out = node(name);
    out.parent = directory;
    return out;
  }
  Result<Opened> create(SharedCluster::Client& at, InodeId directory, const std::string& name) {
    return cluster.run(at, at.fs->create_file(in(directory, name), writing()));
  }
  // Makes a file with this content and closes it.
  void write_file(SharedCluster::Client& at, InodeId directory, const std::string& name,
                  const std::string& text) {
    const auto made = create(at, directory, name);
    ASSERT_TRUE(made.has_value()) << made.error().to_string();
    EXPECT_TRUE(cluster.run(at, at.fs->write(made->handle, 0, Buffer::copy_of(text))).has_value());
    EXPECT_TRUE(cluster.run(at, at.fs->release(made->handle)).has_value());
  }
  std::vector<std::string> names_in(SharedCluster::Client& at, InodeId directory) {
    std::vector<std::string> out;
    const HandleId handle = *cluster.run(at, at.fs->open_directory(directory));
    const auto page = cluster.run(at, at.fs->read_directory(handle, 0, false));
    EXPECT_TRUE(page.has_value());
    if (page)
      for (const DirectoryEntry& entry : page->entries) out.push_back(entry.name);
    at.fs->release_directory(handle);
    std::ranges::sort(out);
    return out;
  }
  std::string content_of(SharedCluster::Client& at, InodeId directory, const std::string& name) {
    const auto found = cluster.run(at, at.fs->lookup(directory, name));
    if (!found) return "error " + found.error().to_string();
    const auto opened = cluster.run(at, at.fs->open(found->id, reading()));
    if (!opened) return "error " + opened.error().to_string();
    const auto got = cluster.run(at, at.fs->read(opened->handle, 0, 1 << 20));
    std::string out;
    if (got)
      for (const Buffer& piece : got->pieces) out += piece.text();
    (void)cluster.run(at, at.fs->release(opened->handle));
    return out;
  }
  bool fsync_directory(SharedCluster::Client& at, InodeId directory) {
    const HandleId handle = *cluster.run(at, at.fs->open_directory(directory));
    const bool done = cluster.run(at, at.fs->fsync_directory(handle)).has_value();
    at.fs->release_directory(handle);
    return done;
  }

  SharedCluster cluster{7};
  SharedCluster::Client& a = cluster.add_client("a", fast());
  SharedCluster::Client& b = cluster.add_client("b");
};

}  // namespace claudefs::client::testing

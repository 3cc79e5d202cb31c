#include "access/path/tree.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include "client/tests/shared_cluster.h"
#include "meta/acl.h"

namespace claudefs::access::path {
namespace {

const Caller kRoot{}, kAlice{1000, 1000, {}}, kBob{1001, 1001, {50}};

// With leases and names=fast, so that the client answers from its cache wherever it can.
class PathTree : public ::testing::Test {
 protected:
  PathTree() {
    EXPECT_TRUE(run(volume.make_directories("export/a/b", kRoot)));
    put(volume, "outside", 0644);
    tree.emplace(files, run(Tree::find_root(files, "export")).value());
  }
  template <class T>
  T run(Task<T> task) {
    return cluster.run(client, std::move(task));
  }
  template <class T>
  Errc code(Task<Result<T>> task) {
    const Result<T> result = run(std::move(task));
    return result ? Errc::ok : result.error().code;
  }
  Errc try_open(const std::string& path, const Caller& caller, int flags) {
    const Result<File> file = run(tree->open(path, caller, flags));
    return file ? code(file->close()) : file.error().code;
  }
  void put(Tree& in, const std::string& path, u16 mode, u32 gid = 0) {
    const File file = run(in.open(path, kRoot, O_WRONLY | O_CREAT)).value();
    EXPECT_TRUE(run(file.write(0, Buffer::copy_of(path))) && run(file.close()));
    EXPECT_TRUE(run(in.set_attributes(path, {.mode = mode, .gid = gid})));
  }
  void symlink(const std::string& target, const std::string& path, const Caller& caller = kRoot) {
    EXPECT_TRUE(run(tree->make_symlink(target, path, caller)));
  }

  client::testing::SharedCluster cluster{1};
  client::testing::SharedCluster::Client& client = cluster.add_client("c", {.names = client::NameSync::fast});
  client::FileSystem& files = *client.fs;
  Tree volume{files, files.volume().root};
  std::optional<Tree> tree;
};

TEST_F(PathTree, ResolvesLinksAndDots) {
  put(*tree, "a/file", 0644);
  symlink("a/b", "deep");
  symlink("loop", "loop");
  symlink("a/new", "dangling");
  EXPECT_EQ(run(tree->stat("/deep/.././/file", kAlice)).value().size, 6u);
  EXPECT_EQ(run(tree->stat("deep", kAlice, Follow::no)).value().type, FileType::symlink);
  EXPECT_EQ(run(tree->stat("deep/", kAlice, Follow::no)).value().type, FileType::directory);
  EXPECT_EQ(code(tree->stat("loop", kRoot)), Errc::symlink_loop);
  EXPECT_EQ(code(tree->stat("a/file/", kRoot)), Errc::not_directory);
  EXPECT_EQ(code(tree->stat("a/file/..", kRoot)), Errc::not_directory);
  EXPECT_EQ(code(tree->stat(std::string(4096, '/'), kRoot)), Errc::name_too_long);
  EXPECT_EQ(code(tree->stat(std::string("a\0b", 3), kRoot)), Errc::invalid_argument);
  EXPECT_EQ(try_open("dangling", kRoot, O_WRONLY | O_CREAT | O_EXCL), Errc::exists);
  EXPECT_EQ(try_open("dangling", kRoot, O_WRONLY | O_CREAT | O_NOFOLLOW), Errc::symlink_loop);
  EXPECT_EQ(try_open("dangling", kRoot, O_WRONLY | O_CREAT), Errc::ok);
  EXPECT_EQ(code(tree->stat("a/new", kRoot)), Errc::ok);
  EXPECT_EQ(code(tree->remove_directory("deep/", kRoot)), Errc::not_directory);
}

TEST_F(PathTree, NothingLeavesTheTree) {
  symlink("../../outside", "a/relative");
  symlink("/outside", "absolute");
  for (const char* path : {"../outside", "a/b/../../../outside", "a/relative", "absolute"})
    EXPECT_EQ(try_open(path, kRoot, O_RDWR | O_CREAT), Errc::cross_device) << path;
  EXPECT_EQ(code(tree->rename("a", "../moved", kRoot)), Errc::cross_device);
  EXPECT_EQ(code(tree->remove_directory("/", kRoot)), Errc::invalid_argument);
}

TEST_F(PathTree, ChecksCachedAnswers) {
  put(*tree, "a/b/public", 0644);
  put(*tree, "staff", 0640, 50);
  put(*tree, "listed", 0600);
  using meta::Acl;
  const Acl acl =
      Acl::of(
          {{Acl::kOwner, 6}, {Acl::kUser, 4, 1000}, {Acl::kOwnerGroup, 0}, {Acl::kMask, 4}, {Acl::kOther, 0}})
          .value();
  ASSERT_TRUE(
      run(tree->set_xattr("listed", kRoot, std::string(meta::kAccessAcl), Buffer::copy_of(acl.format()))));
  EXPECT_EQ(try_open("listed", kAlice, O_RDONLY), Errc::ok);
  EXPECT_EQ(try_open("listed", {1001, 0, {}}, O_RDONLY), Errc::access_denied);  // the mask is not the group's
  EXPECT_EQ(try_open("staff", kBob, O_RDONLY), Errc::ok);
  EXPECT_EQ(try_open("staff", kAlice, O_RDONLY), Errc::access_denied);
  EXPECT_EQ(try_open("staff", kBob, O_RDONLY | O_TRUNC), Errc::access_denied);
  EXPECT_EQ(try_open("a/b/public", kAlice, O_RDONLY), Errc::ok);
  EXPECT_EQ(code(tree->unlink("a/b/public", kAlice)), Errc::access_denied);
  EXPECT_EQ(code(tree->set_attributes("a/b/public", {.mode = 0777, .caller = kAlice})), Errc::not_permitted);
  ASSERT_TRUE(run(tree->set_attributes("a", {.mode = 0700})));
  EXPECT_EQ(try_open("a/b/public", kAlice, O_RDONLY), Errc::access_denied);
  EXPECT_EQ(code(tree->open_directory("a", kAlice)), Errc::access_denied);
}

TEST_F(PathTree, ProtectsSharedDirectories) {
  ASSERT_TRUE(run(tree->set_attributes("a", {.mode = 01777})));
  put(*tree, "a/roots", 0644);
  symlink("roots", "a/alices", kAlice);
  EXPECT_EQ(code(tree->stat("a/alices", kAlice)), Errc::ok);
  EXPECT_EQ(code(tree->stat("a/alices", kRoot)), Errc::access_denied);
  EXPECT_EQ(code(tree->unlink("a/alices", kBob)), Errc::not_permitted);
  EXPECT_EQ(code(tree->rename("a/alices", "a/bobs", kBob)), Errc::not_permitted);
  EXPECT_EQ(code(tree->link("a/roots", "a/hard", kBob)), Errc::not_permitted);
}

TEST_F(PathTree, AWriteClearsSetIdBitsUnlessRootMakesIt) {
  for (const Caller& caller : {kRoot, kAlice}) {
    put(*tree, "program", 06777);
    const File file = run(tree->open("program", caller, O_WRONLY)).value();
    ASSERT_TRUE(run(file.write(0, Buffer::copy_of("x"))) && run(file.close()));
    EXPECT_EQ(run(tree->stat("program", kRoot)).value().mode, caller.uid == 0 ? 06777 : 0777);
  }
  put(*tree, "program", 06777);
  EXPECT_EQ(try_open("program", kAlice, O_WRONLY | O_TRUNC), Errc::ok);
  EXPECT_EQ(run(tree->stat("program", kRoot)).value().mode, 0777);
}

TEST_F(PathTree, MakesParentsAndPublishes) {
  EXPECT_EQ(run(tree->make_directories("/a//x/./y/../z/", kRoot)).value().mode, 0755);
  put(*tree, "a/x/z/file", 0644);
  EXPECT_EQ(code(tree->make_directories("a/x/z/file", kRoot)), Errc::exists);
  EXPECT_EQ(code(tree->make_directories("a/x/z/file/below", kRoot)), Errc::not_directory);
  const File file = run(tree->open("a/x/z", kRoot, O_TMPFILE | O_WRONLY)).value();
  ASSERT_TRUE(run(file.write(0, Buffer::copy_of("new"))));
  EXPECT_EQ(code(tree->publish(file, "a/x/z/file", kRoot, Replace::no)), Errc::exists);
  EXPECT_EQ(code(tree->publish(file, "a/x/z/file", kRoot, Replace::yes)), Errc::ok);
  EXPECT_EQ(files.changes().durable, files.changes().made);
  ASSERT_TRUE(run(file.close()));
  Directory directory = run(tree->open_directory("a/x/z", kAlice)).value();
  const auto entries = run(directory.next(true)).value();
  ASSERT_EQ(entries.size(), 1u);
  EXPECT_EQ(entries[0].attributes->size, 3u);
  Tree read_only(files, tree->root(), {.read_only = true});
  EXPECT_EQ(code(read_only.unlink("a/x/z/file", kRoot)), Errc::read_only);
}

}  // namespace
}  // namespace claudefs::access::path

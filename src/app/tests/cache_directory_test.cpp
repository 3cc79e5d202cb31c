// Goal: a mount takes a directory for its cache only where that harms nobody, and otherwise says what to do.
#include "app/mount/cache_directory.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace claudefs::app {
namespace {

struct CacheDirectoryTest : testing::Test {
  std::string root = make_root();
  static std::string make_root() {
    std::string name = testing::TempDir() + "claudefs_cache_XXXXXX";
    return ::mkdtemp(name.data());
  }
  void SetUp() override {
    if (prepare_cache_directory(root, 0).bytes == 0) GTEST_SKIP() << "too little room here";
  }
  ~CacheDirectoryTest() override { std::filesystem::remove_all(root); }
  std::string at(const char* name) const { return root + "/" + name; }
};

TEST_F(CacheDirectoryTest, IsMadeForItsOwnerAlone) {
  const CacheDirectory made = prepare_cache_directory(at("cache"), kDiskCacheLeast);
  EXPECT_EQ(made.warning, "");
  EXPECT_EQ(made.bytes, kDiskCacheLeast);
  EXPECT_TRUE(lock_cache_for_life(made).value());
  struct stat about{};
  ASSERT_EQ(::stat(at("cache").c_str(), &about), 0);
  EXPECT_EQ(about.st_mode & 0777, 0700u);
  ASSERT_EQ(::stat(at("cache/claudefs-cache.lock").c_str(), &about), 0);
  EXPECT_EQ(about.st_mode & 0777, 0600u);
}

TEST_F(CacheDirectoryTest, IsNotTakenWhereItMayDoHarm) {
  EXPECT_TRUE(prepare_cache_directory(at("not/mounted"), 0).warning.contains("not/mounted"));
  EXPECT_FALSE(std::filesystem::exists(at("not")));
  std::ofstream(at("file")) << "somebody's own";
  EXPECT_TRUE(prepare_cache_directory(at("file"), 0).warning.contains("no directory"));
  std::filesystem::create_directory(at("shared"));
  ASSERT_EQ(::chmod(at("shared").c_str(), 01777), 0);
  const CacheDirectory shared = prepare_cache_directory(at("shared"), 0);
  EXPECT_TRUE(shared.warning.contains("shared/claudefs")) << shared.warning;
  EXPECT_EQ(shared.bytes, 0u);
  EXPECT_TRUE(std::filesystem::is_empty(at("shared")));
}

TEST_F(CacheDirectoryTest, GetsWhatTheDiskHas) {
  const CacheDirectory wanted = prepare_cache_directory(root, u64{1} << 60);
  EXPECT_LT(wanted.bytes, std::filesystem::space(root).available);
  EXPECT_TRUE(wanted.warning.contains("no more room")) << wanted.warning;
  EXPECT_EQ(prepare_cache_directory(root, 0).warning, "") << "nobody asked for a size";
}

TEST_F(CacheDirectoryTest, HasOneMount) {
  const CacheDirectory directory = prepare_cache_directory(root, kDiskCacheLeast);
  int ready[2];
  ASSERT_EQ(::pipe(ready), 0);
  const pid_t other = ::fork();
  if (other == 0) {
    const bool held = lock_cache_for_life(directory).value_or(false);
    (void)!::write(ready[1], held ? "1" : "0", 1);
    ::pause();
  }
  char held = 0;
  ASSERT_EQ(::read(ready[0], &held, 1), 1);
  EXPECT_EQ(held, '1');
  EXPECT_FALSE(lock_cache_for_life(directory).value());
  const CacheDirectory second = prepare_cache_directory(root, kDiskCacheLeast);
  EXPECT_TRUE(second.warning.contains(std::to_string(other))) << second.warning;
  EXPECT_EQ(second.bytes, kDiskCacheLeast);
  ::kill(other, SIGKILL);
  ::waitpid(other, nullptr, 0);
  EXPECT_TRUE(lock_cache_for_life(directory).value());
}

}  // namespace
}  // namespace claudefs::app

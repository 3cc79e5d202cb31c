// Goal: a client that answers by itself gives the answers of the servers, and no shard refuses what it has
// accepted. Method: one random program runs on two simulated clusters, with names=fast and with names=sync.
// It acts as several users, and also asks for what must be refused. Now and then a second client takes a
// turn. Each program runs on one shard, and on four that split directories at two entries.
#include <fmt/ranges.h>

#include <cstdlib>
#include <random>

#include "client/tests/held_fixture.h"
#include "meta/pin.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

SharedCluster cluster_with(u16 shards) {
  if (shards == 1) return SharedCluster(7);
  return SharedCluster(7, {.split_at = 2, .split_held_at = 2, .merge_below = 2}, shards);
}

// Different shards check these. Where two apply to a rename, either may be found first.
Result<void> with_either_reason(Result<void> done) {
  for (const Errc code : {Errc::not_empty, Errc::not_permitted, Errc::would_loop})
    if (!done && done.error().code == code) return fail(Errc::access_denied);
  return done;
}

class Program {
 public:
  Program(u64 seed, Options options, u16 shards)
      : random_(seed), options_(std::move(options)), cluster_(cluster_with(shards)) {
    cluster_.raise_level();
    first_.chunks->chunks_of = second_.chunks.get();
    second_.chunks->chunks_of = first_.chunks.get();
    NewNode top = node("top");
    top.mode = 0777;
    top_ = cluster_.run(first_, first_.fs->make_directory(top))->id;
  }
  // Returns what the program did, and what it was told.
  std::string next() {
    if (one_in(40)) cluster_.world.run_for(one_in(2) ? 200ms : 61s);
    SharedCluster::Client& at = one_in(30) ? second_ : first_;
    if (fs_ != at.fs.get()) last_ = {};  // a client knows only what it has looked up
    fs_ = at.fs.get();
    told_ = &at == &first_ ? "first" : "second";
    const Result<void> done = cluster_.run(at, act());
    return fmt::format("{}: {}", told_, static_cast<int>(done ? Errc::ok : done.error().code));
  }
  bool has_lost_nothing() {
    return cluster_.run(first_, first_.fs->sync_all()) && first_.fs->lease_stats().sessions_lost == 0;
  }
  u64 steps() const { return first_.fs->changes().made; }

 private:
  struct Place {
    InodeId parent;
    std::string name;
  };
  bool one_in(u64 count) { return random_() % count == 0; }
  template <class T>
  T any(std::initializer_list<T> all) {
    return *(all.begin() + random_() % all.size());
  }
  void tell(const auto&... parts) { ((told_ += fmt::format(" {}", parts)), ...); }
  u16 any_mode() { return any<u16>({0777, 0777, 0770, 0755, 0640, 02775, 01777, 04755}); }
  u64 any_size() { return any<u64>({1, 100, 5000, 20'000}); }

  Task<Result<Place>> any_place() {
    Place place{top_, any({"f", "g", "x", "y"})};
    for (u64 depth = random_() % 3; depth != 0; --depth) {
      const std::string name = any({"x", "y"});
      const Result<Inode> found = co_await fs_->lookup(place.parent, name).result();
      if (!found || found->type != FileType::directory) break;
      tell(name, "/");
      place.parent = found->id;
    }
    tell(place.name);
    co_return place;
  }

  Task<Result<void>> act() {
    caller_.uid = caller_.gid = any<u32>({0, 0, 1, 2});
    tell("user", caller_.uid);
    // Changes of one file in a row meet its content while that is still being stored.
    if (last_.name.empty() || one_in(2)) last_ = co_await any_place();
    const Place place = last_;
    const Result<Inode> found = co_await fs_->lookup(place.parent, place.name).result();
    if (!found) co_return co_await make(place).result();
    const u64 choice = random_() % 10;
    if (choice < 2) {
      co_await change_name(place, *found);
    } else if (choice < 5) {
      co_await change_inode(found->id);
    } else if (choice < 7 && found->type == FileType::regular) {
      co_await use(co_await fs_->open(found->id, writing()));
    } else {
      co_await look(found->id);
    }
    if (one_in(10)) fs_->forget(found->id);
    co_return Result<void>();
  }

  Task<Result<void>> make(Place place) {
    NewNode made = node(place.name);
    made.parent = place.parent;
    made.mode = any_mode();
    made.umask = any<u16>({0, 022});
    made.caller = caller_;
    tell("make", made.mode, made.umask);
    if (place.name >= "x")
      co_await fs_->make_directory(made);
    else if (one_in(4))
      co_await use(co_await fs_->create_unnamed(made, writing(), !one_in(4)));
    else
      co_await use(co_await fs_->create_file(made, writing()));
    co_return Result<void>();
  }

  Task<Result<void>> change_name(Place place, Inode inode) {
    if (one_in(2)) {
      tell("remove");
      auto removal = inode.type == FileType::directory
                         ? fs_->remove_directory(place.parent, place.name, caller_)
                         : fs_->unlink(place.parent, place.name, caller_);
      co_return co_await std::move(removal).result();
    }
    const bool links = one_in(4);
    tell(links ? "link" : "rename");
    const Place to = co_await any_place();
    const auto mode = any({meta::RenameMode::replace, meta::RenameMode::exchange});
    const RenameRequest rename{place.parent, place.name, to.parent, to.name, mode, false, caller_};
    if (links)
      co_await fs_->link(inode.id, to.parent, to.name, caller_);
    else if (cluster_.logs.size() > 1)
      co_await with_either_reason(co_await fs_->rename(rename).result());
    else
      co_await fs_->rename(rename);
    co_return Result<void>();
  }

  Task<Result<void>> change_inode(InodeId inode) {
    if (one_in(2)) return change_xattr(inode);
    return change_attributes(inode);
  }

  Task<Result<void>> change_attributes(InodeId inode) {
    AttributeChange change;
    change.caller = caller_;
    const u64 choice = random_() % 6;
    if (choice == 0) change.mode = any_mode();
    if (choice == 1) change.uid = any<u32>({1, 2});
    if (choice == 2) change.gid = any<u32>({1, 2});
    if (choice == 3) change.size = 0;
    if (choice == 4) change.size = any_size();
    if (choice == 5) change.accessed_now = change.modified_now = true;
    tell("set", choice);
    co_await fs_->set_attributes(inode, change);
    co_return Result<void>();
  }

  Task<Result<void>> change_xattr(InodeId inode) {
    const std::string name(kXattrs[random_() % kXattrs.size()]);
    tell(name);
    if (one_in(4)) co_return co_await fs_->remove_xattr(inode, name, caller_).result();
    const u16 rights = any<u16>({0, 5, 7, 7});
    Buffer value = Buffer::copy_of(std::string_view(any({"1", "1", "yes"})));
    if (name.starts_with("system.") && !one_in(10)) value = list_for(any<u32>({0, 1, 1, 2, 2, 200}), rights);
    const auto mode = any({meta::XattrMode::set, meta::XattrMode::create, meta::XattrMode::replace});
    tell("=", value.size(), static_cast<int>(mode));
    co_return co_await fs_->set_xattr(inode, name, value, mode, caller_).result();
  }

  Task<Result<void>> use(Opened file) {
    for (u64 left = random_() % 6; left != 0; --left) {
      const Result<void> done = co_await change_open(file).result();
      tell(done ? "done" : "refused");
    }
    co_return co_await fs_->release(file.handle).result();
  }

  Task<Result<void>> give_name(InodeId file) {
    tell("gets name", (co_await fs_->link(file, last_.parent, last_.name, caller_)).nlink);
    co_return Result<void>();
  }

  Task<Result<void>> change_open(const Opened& file) {
    if (one_in(file.inode.nlink == 0 ? 3 : 20)) return give_name(file.inode.id);
    if (one_in(12)) return fs_->unlink(last_.parent, last_.name, caller_);
    if (one_in(12)) return look(file.inode.id);
    if (one_in(4)) return change_inode(file.inode.id);
    const u64 offset = any_size() - 1, length = any_size();
    const bool allocates = one_in(4), other_way = one_in(2);
    tell(allocates ? "allocate" : "write", other_way, offset, length);
    const AllocateMode mode = other_way ? AllocateMode::zero_range : AllocateMode::allocate;
    if (allocates) return fs_->allocate(file.handle, {mode, false, offset, length});
    const std::string text(length, static_cast<char>('a' + random_() % 26));
    return fs_->write(file.handle, offset, Buffer::copy_of(text), other_way);
  }

  Task<Result<void>> look(InodeId id) {
    const Inode inode = co_await fs_->get_attributes(id);
    tell("is", inode.mode, inode.uid, inode.gid, inode.nlink, inode.size, inode.flags & ~u32{meta::kIsSplit});
    for (const std::string_view name : kXattrs) {
      const Result<Buffer> value = co_await fs_->get_xattr(id, std::string(name), caller_).result();
      tell(value ? std::hash<std::string_view>()(value->text()) : static_cast<u64>(value.error().code));
    }
    tell(co_await fs_->list_xattrs(id, caller_));
    if (inode.type == FileType::directory) {
      const HandleId listing = co_await fs_->open_directory(id);
      for (u64 after = 0;;) {
        const DirectoryPage page = co_await fs_->read_directory(listing, after, true);
        if (page.entries.empty()) break;
        for (const DirectoryEntry& entry : page.entries) tell(entry.name);
        after = page.entries.back().cookie;
      }
      fs_->release_directory(listing);
      co_return Result<void>();
    }
    const Opened file = co_await fs_->open(id, reading());
    const ReadResult got = co_await fs_->read(file.handle, 0, inode.size);
    std::string content;
    for (const Buffer& piece : got.pieces) content += piece.text();
    tell(std::hash<std::string>()(content));
    // The space that a file takes is a guess until its content is committed. A seek waits for that.
    if (inode.size != 0) tell(co_await fs_->seek(file.handle, 0, SeekTarget::hole));
    tell((co_await fs_->get_attributes(id)).allocated_bytes);
    co_return co_await fs_->release(file.handle).result();
  }

  static constexpr std::array<std::string_view, 6> kXattrs{
      meta::kAccessAcl, meta::kDefaultAcl, meta::kCapability, meta::kPinXattr, "user.x", "trusted.x"};
  std::mt19937_64 random_;
  Options options_;
  SharedCluster cluster_;
  SharedCluster::Client& first_ = cluster_.add_client("first", options_);
  SharedCluster::Client& second_ =
      cluster_.add_client("second", options_.random_delegation ? options_ : Options());
  InodeId top_{};
  Place last_;
  FileSystem* fs_ = nullptr;
  Caller caller_;
  std::string told_;
};

// CFS_PROGRAMS asks for more of them.
void compare_programs(u16 shards, bool random_policy = false) {
  const char* const wanted = std::getenv("CFS_PROGRAMS");
  const u64 programs = wanted != nullptr ? std::stoul(wanted) : 20;
  u64 steps = 0;
  for (u64 seed = 1; seed <= programs; ++seed) {
    std::vector<std::string> expected(300);
    {
      Program waiting(seed, {}, shards);
      for (std::string& line : expected) line = waiting.next();
    }
    Program holding(seed, {.names = NameSync::fast, .random_delegation = random_policy}, shards);
    for (auto line = expected.begin(); line != expected.end(); ++line)
      ASSERT_EQ(holding.next(), *line)
          << fmt::format("{}\nseed {}", fmt::join(expected.begin(), line, "\n"), seed);
    ASSERT_TRUE(holding.has_lost_nothing()) << "seed " << seed;
    steps += holding.steps();
  }
  EXPECT_GT(steps, 30 * programs);
}

TEST(SameAnswers, with_and_without_held_inodes) { compare_programs(1); }
TEST(SameAnswers, in_split_directories) { compare_programs(4); }
TEST(SameAnswers, with_a_random_policy) { compare_programs(1, true); }
TEST(SameAnswers, with_a_random_policy_in_split_directories) { compare_programs(4, true); }

}  // namespace
}  // namespace claudefs::client::testing

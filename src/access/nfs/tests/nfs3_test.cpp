// Goal: clients of NFS 3 get what RFC 1813 promises, and nobody gets more than the exports and modes allow.
// Method: calls as a kernel makes them, over the real client library and metadata.
#include "access/nfs/tests/nfs_server.h"
#include "access/nfs/v3/types.h"

namespace claudefs::access::nfs {
namespace nfs3_test {

using v3::Status;

enum Procedure : u32 {
  kGetAttributes = 1,
  kSetAttributes = 2,
  kLookup = 3,
  kRead = 6,
  kWrite = 7,
  kCreate = 8,
  kRemove = 12,
  kReadDirectory = 16,
  kCommit = 21
};

class Nfs3Test : public testing::NfsServer {
 protected:
  template <class... Fields>
  XdrReader ask(u32 procedure, const Fields&... fields) {
    XdrWriter arguments;
    (arguments.put(fields), ...);
    return answer(nfs3, call(procedure, std::move(arguments)));
  }
  static Status status(XdrReader& in) { return static_cast<Status>(in.number()); }

  // An unchecked creation with a mode.
  XdrReader create(const std::string& name, u32 mode = 0644, std::optional<u64> size = {}) {
    return ask(kCreate, root(), name, u32{0}, std::optional<u32>(mode), std::optional<u32>(),
               std::optional<u32>(), size, u32{0}, u32{0});
  }
  Buffer created(const std::string& name, u32 mode = 0644) {
    XdrReader in = create(name, mode);
    EXPECT_EQ(status(in), Status::ok);
    const auto handle = read_xdr<std::optional<Buffer>>(in);
    EXPECT_TRUE(handle && *handle);
    return handle.value_or(std::nullopt).value_or(Buffer());
  }
  Status write(const Buffer& file, u64 offset, const std::string& text, u32 stable = 0) {
    XdrReader in = ask(kWrite, file, offset, static_cast<u32>(text.size()), stable, text);
    const Status out = status(in);
    if (out != Status::ok) return out;
    (void)read_xdr<v3::BeforeAndAfter>(in);
    EXPECT_EQ(in.number(), text.size());
    in.number();
    in.get(verifier);
    return out;
  }
  std::string content(const Buffer& file) {
    XdrReader in = ask(kRead, file, u64{0}, u32{100'000});
    if (status(in) != Status::ok) return "error";
    (void)read_xdr<std::optional<v3::Attributes>>(in);
    in.number();
    EXPECT_EQ(in.number(), 1u) << "the end is not told";
    return read_xdr<std::string>(in).value_or("?");
  }
  v3::Attributes attributes(const Buffer& file) {
    XdrReader in = ask(kGetAttributes, file);
    EXPECT_EQ(status(in), Status::ok);
    return read_xdr<v3::Attributes>(in).value_or(v3::Attributes());
  }
  v3::Verifier verifier{};
};

TEST_F(Nfs3Test, a_file_is_made_written_and_read) {
  const Buffer file = created("a", 0640);
  EXPECT_EQ(write(file, 3, "def"), Status::ok);
  EXPECT_EQ(write(file, 0, "abc", 2), Status::ok);
  EXPECT_EQ(content(file), "abcdef");
  EXPECT_EQ(attributes(file).mode, 0640u);
  EXPECT_EQ(attributes(file).size, 6u);
  XdrReader found = ask(kLookup, root(), std::string("a"));
  EXPECT_EQ(status(found), Status::ok);
  EXPECT_EQ(read_xdr<Buffer>(found), file) << "a handle is always the same";
}

TEST_F(Nfs3Test, a_creation_that_truncates_an_empty_file_gives_it_a_new_time) {
  const Buffer file = created("a");
  const std::optional<u32> unset;
  const u32 given = 2, long_ago = 1000;
  XdrReader set =
      ask(kSetAttributes, file, unset, unset, unset, unset, u32{0}, given, long_ago, u32{0}, unset);
  ASSERT_EQ(status(set), Status::ok);
  created("a");
  ASSERT_EQ(attributes(file).modified.seconds, long_ago);
  XdrReader emptied = create("a", 0644, 0);
  ASSERT_EQ(status(emptied), Status::ok);
  EXPECT_NE(attributes(file).modified.seconds, long_ago);
}

TEST_F(Nfs3Test, a_creation_does_not_empty_a_file_that_its_owner_has_protected) {
  ASSERT_TRUE(sim::run(world, node, fs->set_attributes(meta::kRootInode, {.mode = 0777})).value());
  who.uid = 1000;
  const Buffer file = created("a", 0444);
  XdrReader repeated = create("a", 0444, 0);
  EXPECT_EQ(status(repeated), Status::ok);
  ASSERT_EQ(write(file, 0, "precious"), Status::ok);
  XdrReader refused = create("a", 0644, 0);
  EXPECT_NE(status(refused), Status::ok);
  EXPECT_EQ(content(file), "precious");
}

TEST_F(Nfs3Test, a_commit_has_the_verifier_of_the_writes) {
  const Buffer file = created("a");
  ASSERT_EQ(write(file, 0, "abc"), Status::ok);
  XdrReader in = ask(kCommit, file, u64{0}, u32{0});
  EXPECT_EQ(status(in), Status::ok);
  (void)read_xdr<v3::BeforeAndAfter>(in);
  EXPECT_EQ(read_xdr<v3::Verifier>(in), verifier);
}

TEST_F(Nfs3Test, a_loss_that_a_stable_write_reports_changes_the_verifier) {
  constexpr u32 kFileSync = 2;
  const Buffer file = created("a");
  ASSERT_EQ(write(file, 0, std::string(50'000, 'x')), Status::ok);
  cluster.chunks->store_failure = Errc::io_error;
  EXPECT_NE(write(file, 50'000, "of another client", kFileSync), Status::ok);
  cluster.chunks->store_failure.reset();
  XdrReader in = ask(kCommit, file, u64{0}, u32{0});
  EXPECT_EQ(status(in), Status::ok);
  (void)read_xdr<v3::BeforeAndAfter>(in);
  EXPECT_NE(read_xdr<v3::Verifier>(in), verifier);
}

TEST_F(Nfs3Test, a_change_that_comes_twice_is_done_once) {
  created("a");
  XdrWriter arguments;
  arguments.put(root());
  arguments.put(std::string("a"));
  const Call remove = call(kRemove, std::move(arguments));
  for (int i = 0; i < 2; ++i) {
    XdrReader in = answer(nfs3, remove);
    EXPECT_EQ(status(in), Status::ok);
  }
  XdrReader in = ask(kRemove, root(), std::string("a"));
  EXPECT_EQ(status(in), Status::no_entry);
}

TEST_F(Nfs3Test, modes_hold_though_the_answer_is_known_here) {
  const Buffer file = created("a", 0600);
  ASSERT_EQ(write(file, 0, "secret"), Status::ok);
  who = {true, 1000, 1000, {}};
  EXPECT_EQ(content(file), "error");
  EXPECT_EQ(write(file, 0, "x"), Status::access);
  who = {true, 0, 0, {}};
  EXPECT_EQ(content(file), "secret");
}

TEST_F(Nfs3Test, only_exports_are_reached_and_only_from_their_networks) {
  const Buffer file = created("a");
  peer = "192.0.2.1";
  XdrReader elsewhere = ask(kGetAttributes, file);
  EXPECT_EQ(status(elsewhere), Status::access);
  peer = "10.1.2.3";
  rules[0].read_only = true;
  refresh();
  EXPECT_EQ(write(file, 0, "x"), Status::read_only);
  rules.clear();
  refresh();
  XdrReader gone = ask(kGetAttributes, file);
  EXPECT_EQ(status(gone), Status::stale);
  XdrReader made_up = ask(kGetAttributes, Buffer::copy_of(std::string(44, 'x')));
  EXPECT_EQ(status(made_up), Status::bad_handle);
}

TEST_F(Nfs3Test, nothing_above_an_export_is_reached) {
  XdrReader in = ask(kLookup, root(), std::string(".."));
  EXPECT_EQ(status(in), Status::ok);
  EXPECT_EQ(read_xdr<Buffer>(in), root());
}

TEST_F(Nfs3Test, a_listing_goes_on_after_any_entry) {
  std::set<std::string> made;
  for (int i = 0; i < 50; ++i) created(*made.insert(fmt::format("file {}", i)).first);
  std::set<std::string> seen;
  u64 cookie = 0;
  for (bool end = false; !end;) {
    XdrReader in = ask(kReadDirectory, root(), cookie, v3::Verifier{}, u32{400});
    ASSERT_EQ(status(in), Status::ok);
    (void)read_xdr<std::optional<v3::Attributes>>(in);
    (void)read_xdr<v3::Verifier>(in);
    while (in.number() == 1) {
      u64 file = 0;
      std::string name;
      in.get(file);
      in.get(name);
      in.get(cookie);
      EXPECT_TRUE(seen.insert(name).second) << name;
    }
    end = in.number() == 1;
    ASSERT_TRUE(in.ok());
  }
  made.insert({".", ".."});
  EXPECT_EQ(seen, made);
}

}  // namespace nfs3_test
}  // namespace claudefs::access::nfs

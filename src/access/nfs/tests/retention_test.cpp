// Goal: no operation of NFS 4 changes a retained file. Method: each is sent for a file that was opened before
// its legal hold, and for one without a hold, which shows that the request is otherwise valid.
#include "client/retention.h"
#include "access/nfs/tests/nfs4_client.h"

namespace claudefs::access::nfs::testing {
namespace {

class Nfs4Retention : public Nfs4Client {
 protected:
  void SetUp() override {
    level = 3;
    Nfs4Client::SetUp();
    ASSERT_TRUE(run(cluster.router.call(ShardId{0}, meta::SetRetentionPolicy{meta::kDefaultVolume, {true}})));
  }
  template <class T>
  T run(runtime::Task<T> task) {
    return sim::run(world, node, std::move(task)).value();
  }
  template <class... Fields>
  static Buffer values(const Fields&... fields) {
    XdrWriter out;
    (out.put(fields), ...);
    return Buffer::join(std::move(out).finish());
  }

  void try_all(const std::string& name, bool retained) {
    const std::string other = name + ".other", old = "old", late = "late";
    const Stateid source_id = open_file(other);
    const Buffer source = file;
    write(source_id, "other");
    commit();
    const Stateid id = open_file(name);
    write(id, "content");
    const InodeId inode = run(fs->resolve(name)).value().id;
    ASSERT_TRUE(run(fs->set_xattr(inode, "user.old", Buffer::copy_of(old), meta::XattrMode::set, {})));
    if (retained) ASSERT_TRUE(run(client::set_retention(*fs, inode, {.legal_hold = true})));
    const client::Inode before = run(fs->get_attributes(inode)).value();

    const auto attempt = [&](const char* what, const Buffer& saved, const Buffer& current, Op op,
                             const auto&... fields) {
      Operations all = with_session();
      all.then(Op::put_handle, saved).then(Op::save_handle).then(Op::put_handle, current).then(op, fields...);
      ask(std::move(all));
      EXPECT_EQ(status, retained ? Status::not_owner : Status::ok) << what << " of " << name;
    };
    const auto set = [&](const char* what, u32 attribute, const Buffer& value) {
      v4::Bitmap which{0, 0};
      which[attribute / 32] = 1u << attribute % 32;
      attempt(what, file, file, Op::set_attributes, id, which, value);
    };
    constexpr u64 kZero = 0, kFour = 4;
    attempt("WRITE", file, file, Op::write, id, kZero, 0u, late);
    attempt("anonymous WRITE", file, file, Op::write, Stateid(), u64{7}, 2u, late);
    attempt("ALLOCATE", file, file, Op::allocate, id, kZero, u64{100});
    attempt("DEALLOCATE", file, file, Op::deallocate, id, kZero, kFour);
    attempt("CLONE", source, file, Op::clone, source_id, id, kZero, kZero, kFour);
    attempt("COPY", source, file, Op::copy, source_id, id, kZero, kZero, kFour, true, true, 0u);
    attempt("SETXATTR", file, file, Op::set_xattr, 0u, late, late);
    attempt("REMOVEXATTR", file, file, Op::remove_xattr, old);
    set("size", 4, values(kFour));
    set("acl", 12, values(1u, 0u, 0u, 1u, std::string("EVERYONE@")));
    set("mode", 33, values(0600u));
    set("owner", 36, values(std::string("1")));
    set("group", 37, values(std::string("1")));
    set("access time", 48, values(1u, kFour, 0u));
    set("modification time", 54, values(1u, kFour, 0u));
    attempt("truncating OPEN", file, root(), Op::open, 0u, 3u, 0u, kZero, late, 1u, 0u, v4::Bitmap{1u << 4},
            values(kZero), 0u, name);
    attempt("LINK", file, root(), Op::link, name + ".link");
    attempt("RENAME", root(), root(), Op::rename, name, name + ".new");
    attempt("RENAME over", root(), root(), Op::rename, other, name);
    attempt("REMOVE", root(), root(), Op::remove, name);
    if (!retained) return;

    commit();
    EXPECT_TRUE(wire::encode(run(fs->resolve(name)).value()).text() == wire::encode(before).text());
    const client::HandleId handle = run(fs->open(inode, {})).value().handle;
    EXPECT_EQ(Buffer::join(run(fs->read(handle, 0, 100)).value().pieces).text(), "content");
    EXPECT_TRUE(run(fs->release(handle)));
  }
};

TEST_F(Nfs4Retention, every_change_is_refused) {
  try_all("plain", false);
  try_all("retained", true);
}

}  // namespace
}  // namespace claudefs::access::nfs::testing

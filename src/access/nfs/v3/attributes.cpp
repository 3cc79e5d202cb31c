#include "access/nfs/v3/verbs.h"

namespace claudefs::access::nfs::v3 {
namespace {

constexpr u32 kModeBits = 07777;

std::optional<meta::Time> given(const NewTime& time) {
  if (time.how != NewTime::How::given) return std::nullopt;
  return meta::Time{time.time.seconds, time.time.nanoseconds};
}

enum Wanted : u32 { kRead = 1, kLookup = 2, kModify = 4, kExtend = 8, kDelete = 16, kExecute = 32 };

}  // namespace

Task<std::optional<Attributes>> attributes_now(SharePtr share, InodeId inode) {
  const Result<client::Inode> now = co_await share->files->get_attributes(inode).result();
  if (!now) co_return std::nullopt;
  co_return attributes_of(Target{share, *now, {}});
}

Task<BeforeAndAfter> changed(const SharePtr& share, InodeId inode) {
  BeforeAndAfter out;
  out.after = co_await attributes_now(share, inode);
  co_return out;
}

client::AttributeChange change_of(const NewAttributes& to) {
  client::AttributeChange out;
  if (to.mode) out.mode = static_cast<u16>(*to.mode & kModeBits);
  out.uid = to.uid;
  out.gid = to.gid;
  out.size = to.size;
  out.accessed = given(to.accessed);
  out.modified = given(to.modified);
  out.accessed_now = to.accessed.how == NewTime::How::now;
  out.modified_now = to.modified.how == NewTime::How::now;
  return out;
}

Told get_attributes(Context&, Asked<OfFile> asked) {
  XdrWriter out = success();
  out.put(*attributes_of(asked.target));
  co_return out;
}

Told set_attributes(Context& context, Asked<SetAttributes> asked) {
  co_await context.check_writable(asked.target);
  if (asked.args.if_changed && *asked.args.if_changed != time_of(asked.target.inode.changed))
    co_return fail(Errc::wrong_version, "the file has changed since");
  if (asked.args.to.size) co_await context.check_shares(asked.target, asked.call, meta::kShareWrite);
  const SharePtr share = asked.target.share;
  const InodeId inode = asked.target.inode.id;
  co_await detail::change_attributes(context, std::move(asked.target), change_of(asked.args.to));
  XdrWriter out = success();
  out.put(co_await changed(share, inode));
  co_return out;
}

Told access(Context& context, Asked<Access> asked) {
  const bool directory = asked.target.inode.type == client::FileType::directory;
  const bool writable = !asked.target.share->rule.read_only;
  const bool may_read = co_await context.may(asked.target, meta::kMayRead);
  bool may_write = false;
  if (writable) may_write = co_await context.may(asked.target, meta::kMayWrite);
  const bool may_run = co_await context.may(asked.target, meta::kMayExecute);
  u32 may = 0;
  if (may_read) may |= kRead;
  if (may_write) may |= kModify | kExtend;
  if (may_write && directory) may |= kDelete;
  if (may_run) may |= directory ? kLookup : kExecute;
  XdrWriter out = success();
  out.put(attributes_of(asked.target));
  out.put(may & asked.args.wanted);
  co_return out;
}

Told read_link(Context&, Asked<OfFile> asked) {
  if (asked.target.inode.type != client::FileType::symlink) co_return fail(Errc::invalid_argument);
  const std::string target = co_await asked.target.files().read_link(asked.target.inode.id);
  XdrWriter out = success();
  out.put(attributes_of(asked.target));
  out.put(target);
  co_return out;
}

}  // namespace claudefs::access::nfs::v3

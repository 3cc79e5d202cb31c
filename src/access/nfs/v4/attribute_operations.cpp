// GETATTR, SETATTR, ACCESS, VERIFY and NVERIFY.
#include "access/nfs/v4/compound.h"
#include "base/log.h"

namespace claudefs::access::nfs::v4 {
namespace {

enum May : u32 {
  kMayReadIt = 1,
  kMayLookUp = 2,
  kMayModify = 4,
  kMayExtend = 8,
  kMayDelete = 16,
  kMayRun = 32
};

Task<Result<Values>> values_now(Compound* c, Bitmap wanted) {
  if (c->handle.empty()) co_return c->refuse(Status::no_file_handle);
  if (const std::optional<std::string> top = Top::path_of(c->handle))
    co_return describe(Described{c->server.top.describe(*top), c->handle, 0, {}}, wanted);
  if (asks_for_space(wanted) && c->is_further()) co_return client::needs_main();
  const Target target = co_await c->target();
  std::optional<client::FileSystemUsage> usage;
  if (asks_for_space(wanted)) usage = co_await target.files().usage(target.inode.id);
  PosixLists lists;
  if (has(wanted, kAcl)) lists = co_await detail::read_lists(target);
  co_return describe(*c, target, wanted, usage, std::move(lists));
}

// Clients show no more than a number for what they are told: Linux says "Input/output error".
Result<PosixLists> take_acl(Compound& c, const AclEntries& acl, const AclPlace& place) {
  Result<PosixLists> lists = posix_lists_of(acl, place);
  if (lists) return lists;
  log::info("nfs", "an access control list is refused",
            {log::kv("client", c.call.peer), log::kv("error", lists.error().text)});
  return c.refuse(lists.error().code == Errc::not_found ? Status::bad_owner : Status::attribute_unsupported);
}

Task<Result<PosixLists>> lists_to_set(Compound* c, Target target, const NewAttributes* wanted) {
  if (target.inode.type == client::FileType::symlink) co_return c->refuse(Status::attribute_unsupported);
  const bool is_directory = target.inode.type == client::FileType::directory;
  PosixLists now = co_await detail::read_lists(target);
  // A list that is only written back changes nothing, not even what its mask hides.
  if (acl_of(now, is_directory) == *wanted->acl) co_return now;
  co_return take_acl(*c, *wanted->acl, {is_directory, wanted->change.uid.value_or(target.inode.uid)});
}

// The values that are compared must be readable ones.
Task<Result<bool>> compare(Compound* c) {
  const Values theirs = co_await c->read<Values>();
  if (has(theirs.which, kReadError) || has(theirs.which, kSetAccessed) || has(theirs.which, kSetModified))
    co_return c->refuse(Status::invalid);
  const Values ours = co_await values_now(c, theirs.which);
  Bitmap which = theirs.which;
  while (!which.empty() && which.back() == 0) which.pop_back();
  if (ours.which != which) co_return c->refuse(Status::attribute_unsupported);
  co_return ours.bytes == theirs.bytes;
}

}  // namespace

Result<std::optional<PosixLists>> lists_of_new(Compound& c, NewAttributes& wanted, client::FileType type,
                                               const client::Caller& maker) {
  if (!wanted.acl) return std::nullopt;
  if (type == client::FileType::symlink) return c.refuse(Status::attribute_unsupported);
  TRY_ASSIGN(
      PosixLists lists,
      take_acl(c, *wanted.acl, {type == client::FileType::directory, wanted.change.uid.value_or(maker.uid)}));
  wanted.change.mode = static_cast<u16>(wanted.change.mode.value_or(0700) & 07700);
  return lists;
}

Done get_attributes(Compound& c) {
  c.out.put(co_await values_now(&c, co_await c.read<Bitmap>()));
  co_return Result<void>();
}

Done set_attributes(Compound& c) {
  const Stateid id = c.real(co_await c.read<Stateid>());
  const Values values = co_await c.read<Values>();
  NewAttributes wanted = co_await c.new_attributes(values);
  if (has(wanted.set, kModeAndUmask)) co_return c.refuse(Status::invalid);  // it is for new files
  const Target target = co_await c.writable_target();
  if (wanted.change.size && !id.is_anonymous() && !id.is_bypass()) {
    const Compound::Right right = co_await c.right_of(id);
    if ((right.access & kWrite) == 0) co_return c.refuse(Status::open_mode);
  }
  if (wanted.change.size) co_await c.check_shares(target, id, kWrite);
  std::optional<PosixLists> lists;
  if (wanted.acl) lists = co_await lists_to_set(&c, target, &wanted);
  // The list comes last: it decides about the mode, too.
  if (!is_only(wanted.set, kAcl))
    co_await detail::change_attributes(c.context, target, std::move(wanted.change));
  if (lists) co_await detail::set_lists(target, std::move(*lists));
  c.out.put(wanted.set);
  co_return Result<void>();
}

Done access(Compound& c) {
  const u32 wanted = co_await c.read<u32>();
  // RFC 8276: Linux uses no extended attributes unless it may.
  constexpr u32 kMayReadXattrs = 64, kMayWriteXattrs = 128, kMayListXattrs = 256;
  constexpr u32 kAll = 511;
  u32 may = 0;
  if (Top::path_of(c.handle)) {
    may = kMayReadIt | kMayLookUp;
  } else {
    const Target target = co_await c.target();
    const bool directory = target.inode.type == client::FileType::directory;
    if (co_await c.context.may(target, meta::kMayRead)) may |= kMayReadIt | kMayReadXattrs | kMayListXattrs;
    if (co_await c.context.may(target, meta::kMayExecute)) may |= directory ? kMayLookUp : kMayRun;
    if (!target.share->rule.read_only && co_await c.context.may(target, meta::kMayWrite))
      may |= kMayModify | kMayExtend | kMayWriteXattrs | (directory ? u32{kMayDelete} : 0);
  }
  c.out.put(wanted & kAll);
  c.out.put(wanted & may);
  co_return Result<void>();
}

Done is_same(Compound& c) {
  const bool same = co_await compare(&c);
  if (!same) co_return c.refuse(Status::not_same);
  co_return Result<void>();
}

Done differs(Compound& c) {
  const bool same = co_await compare(&c);
  if (same) co_return c.refuse(Status::same);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4

#include "access/nfs/v3/acl_program.h"

#include <algorithm>

#include "access/nfs/v3/verbs.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::v3 {
namespace {

using detail::PosixLists;
using meta::Acl;

enum class AclCall : u32 { nothing = 0, get = 1, set = 2 };
// What a call is about: lists, or how long they are.
enum Which : u32 { kAccessList = 1, kAccessCount = 2, kHandedOnList = 4, kHandedOnCount = 8, kAllLists = 15 };
constexpr u32 kIsHandedOn = 0x1000;      // marks the tags of such a list
constexpr std::size_t kSentMost = 1024;  // as Linux has it
constexpr runtime::Duration kAclAgainAfter = std::chrono::milliseconds(250);

struct SentEntry {
  u32 tag = 0, id = 0, permissions = 0;
  static auto fields(auto& self) { return field_list(self.tag, self.id, self.permissions); }
};
struct SentList {
  u32 count = 0;
  std::vector<SentEntry> entries;
  static auto fields(auto& self) { return field_list(self.count, self.entries); }
};
// Clients expect a mask in each list.
SentList sent(const Acl& list, const client::Inode& of, bool whole, u32 mark) {
  std::vector<Acl::Entry> all = list.entries();
  if (list.is_minimal()) all.insert(all.begin() + 2, {Acl::kMask, all[1].permissions});
  SentList out{static_cast<u32>(all.size()), {}};
  if (!whole) return out;
  for (const Acl::Entry& entry : all) {
    u32 id = entry.tag == Acl::kUser || entry.tag == Acl::kGroup ? entry.id : 0;
    if (entry.tag == Acl::kOwner) id = of.uid;
    if (entry.tag == Acl::kOwnerGroup) id = of.gid;
    out.entries.push_back({entry.tag | mark, id, entry.permissions});
  }
  return out;
}

Task<Result<void>> replace_lists(const Context* context, const Target* target, u32 which, PosixLists given) {
  co_await context->check_writable(*target);
  if (target->inode.type == client::FileType::symlink) co_return fail(Errc::unsupported);
  PosixLists lists = co_await detail::read_lists(*target);
  if ((which & kAccessList) != 0) lists.access = std::move(given.access);
  if ((which & kHandedOnList) != 0) lists.handed_on = std::move(given.handed_on);
  co_return co_await detail::set_lists(*target, std::move(lists)).result();
}

}  // namespace

Result<Acl> read_sent_list(XdrReader& in) {
  SentList list;
  in.get(list);
  if (list.count > kSentMost || list.entries.size() > kSentMost)
    return fail(Errc::too_big, fmt::format("an access control list of more than {} entries", kSentMost));
  std::vector<Acl::Entry> out;
  for (const SentEntry& entry : list.entries) {
    const u32 tag = entry.tag & ~kIsHandedOn;
    const u32 permissions =
        tag == Acl::kMask ? entry.permissions & 7 : entry.permissions;  // Solaris sets more
    if (tag > Acl::kOther || permissions > 7)
      return fail(Errc::invalid_argument, "an access control list with unknown tags or permissions");
    const bool is_named = tag == Acl::kUser || tag == Acl::kGroup;
    out.push_back({static_cast<u16>(tag), static_cast<u16>(permissions), is_named ? entry.id : Acl::kNoId});
  }
  std::ranges::stable_sort(out, {}, [](const Acl::Entry& entry) { return std::pair(entry.tag, entry.id); });
  // The mask that clients add to a list without one.
  if (out.size() == 4 && out[2].tag == Acl::kMask && out[2].permissions == out[1].permissions)
    out.erase(out.begin() + 2);
  return Acl::of(std::move(out));
}

// Linux does not try these calls again when it is told to: the program gets error 528, also one that only
// makes a file. So they wait here, for as long as the client is there.
Task<Answer> AclProgram::answer(Call call) {
  for (;;) {
    bool is_for_later = false;
    Answer got = co_await answer_now(call, &is_for_later);
    const std::shared_ptr<ClientCalls> client = call.connection.lock();
    if (!is_for_later || client == nullptr || client->has_ended() || CFS_MUTANT(nfs_acl_says_try_later))
      co_return got;
    co_await context_.env.executor().sleep(kAclAgainAfter);
  }
}

Task<Answer> AclProgram::answer_now(Call call, bool* is_for_later) {
  const auto what = static_cast<AclCall>(call.procedure);
  if (what == AclCall::nothing) co_return Answer{};
  if (what > AclCall::set) co_return Answer{Accepted::no_procedure, {}};
  XdrReader in(std::exchange(call.arguments, {}));
  const Buffer file = read_xdr<Buffer>(in).value_or(Buffer());
  const u32 which = in.number();
  Result<Acl> access, handed_on;
  if (what == AclCall::set) {
    access = read_sent_list(in);
    handed_on = read_sent_list(in);
  }
  if (!in.ok() || (which & ~u32{kAllLists}) != 0) co_return Answer{Accepted::bad_arguments, {}};

  const Result<Target> target = co_await context_.find(file, call).result();
  if (!target && target.error().code == Errc::access_denied && context_.is_too_weak(file, call))
    co_return Answer{Accepted::too_weak, {}};
  Result<void> done;
  PosixLists lists;
  if (!target || !access || !handed_on) {
    done = fail(!target ? target.error() : !access ? access.error() : handed_on.error());
  } else if (what == AclCall::set) {
    done = co_await replace_lists(&context_, &*target, which, {std::move(*access), std::move(*handed_on)})
               .result();
  } else {
    Result<PosixLists> read = co_await detail::read_lists(*target).result();
    if (read)
      lists = std::move(*read);
    else
      done = fail(read.error());
  }

  const Status status = done ? Status::ok : status_of(done.error().code);
  *is_for_later = status == Status::try_later;
  XdrWriter out;
  out.put(status);
  std::optional<Attributes> attributes;
  if (target) attributes = co_await attributes_now(target->share, target->inode.id);
  out.put(attributes);
  if (done && what == AclCall::get) {
    out.put(which);
    out.put(sent(lists.access, target->inode, (which & kAccessList) != 0, 0));
    out.put(sent(lists.handed_on, target->inode, (which & kHandedOnList) != 0, kIsHandedOn));
  }
  co_return Answer{Accepted::success, std::move(out).finish()};
}

}  // namespace claudefs::access::nfs::v3

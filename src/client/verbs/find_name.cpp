// Case-insensitive lookup. Spellings hash to different fragments, so the index of each fragment is searched.
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

constexpr u32 kCaseIndexPage = 1024;

Task<Result<std::shared_ptr<CaseIndex>>> case_index_of(State& state, InodeId place, u64 first_cookie) {
  // This gets a lease, or shows that one which an idle shard no longer renews was not revoked.
  if (state.leases.held(place) == LeaseMode::none)
    co_await state.session.ask(place.shard(), meta::GetAttributes(place));
  const std::shared_ptr<CaseIndex> known = state.leases.case_index(place);
  if (known != nullptr && known->covers(first_cookie) && !known->is_full()) {
    state.case_indexes.find(place);
    co_return known;
  }
  const auto index = std::make_shared<CaseIndex>();
  // Concurrent scans must not keep displacing each other.
  if (known == nullptr || known->is_complete()) state.leases.attach_case_index(place, index);
  meta::ReadDirectory read{
      .directory = place, .after_cookie = first_cookie - 1, .entries_max = kCaseIndexPage};
  while (!index->is_complete()) {
    const meta::ReadDirectoryReply page = co_await state.session.ask(place.shard(), read);
    for (const meta::ReadDirectoryReply::Entry& entry : page.entries) {
      index->add(entry.dentry.name);
      read.after_cookie = entry.cookie;
    }
    if (page.end) index->complete(first_cookie, page.range_end);
  }
  if (state.leases.case_index(place) == index) state.case_indexes.put(place, index, index->max_names());
  co_return index;
}

}  // namespace

Task<Result<std::string>> FileSystem::find_name_ignoring_case(InodeId directory, std::string name,
                                                              Caller caller) {
  State& state = *state_;
  if (!can_fold_case()) co_return fail(Errc::unsupported, "the locale C.UTF-8 is not installed");
  const std::wstring folded = fold_case(name);
  int attempt = 0;
  for (u64 cookie = 1; cookie != 0;) {
    const Names::Asked asked{directory, state.fragments.place_at(directory, cookie), cookie};
    const auto index = co_await case_index_of(state, asked.place, cookie).result();
    if (!index) {
      if (!co_await state.names.look_again(index.error(), ++attempt, asked)) co_return fail(index.error());
      continue;
    }
    const std::vector<std::string> candidates = (*index)->find(folded);
    for (const std::string& candidate : candidates) {
      const Result<Inode> found = co_await lookup(directory, candidate, caller).result();
      if (found) co_return candidate;
      if (found.error().code != Errc::not_found) co_return fail(found.error());
    }
    cookie = (*index)->range_end();
    attempt = 0;
  }
  co_return fail(Errc::not_found);
}

}  // namespace claudefs::client

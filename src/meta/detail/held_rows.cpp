#include "meta/held_rows.h"

#include <algorithm>
#include <vector>

#include "base/mutant.h"
#include "meta/acl.h"
#include "meta/detail/held_level.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/detail/quota.h"
#include "meta/detail/records.h"
#include "meta/names.h"
#include "meta/operation_table.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kRowCosts = 96;         // bytes, beside its key and value
constexpr std::size_t kRowsOfStep = 8;        // most steps change fewer
constexpr std::size_t kSortedForMiss = 2048;  // so many entries are sorted in the time of one question

// The client has only these tables of a shard. The others look empty: nobody has a quota, and nothing is
// locked by a transaction, because the shard would have asked the inode back before.
bool is_kept(std::string_view key) {
  switch (static_cast<Table>(key.empty() ? 0 : key.front())) {
    case Table::inode:
    case Table::dentry:
    case Table::fragments:
    case Table::extent:
    case Table::xattr:
    case Table::orphan:
    case Table::file_lock:
      return true;
    default:
      return false;
  }
}

bool is_of_entries(std::string_view key) { return key.starts_with(static_cast<char>(Table::dentry)); }
// Takes the key of an entry, or the prefix of a directory's entries.
u64 cookie_in(std::string_view key) { return SearchedKey::number(key, 9); }

// Operations differ by the cluster's level, and shards take steps only from level 2 on.
std::optional<std::string> row_of_other_table(std::string_view key, u32 heard_level) {
  static const std::string level = level_key(), held_level = held_level_key();
  if (key == held_level) return wire::encode_text(NumberRecord{heard_level});
  if (key != level || CFS_MUTANT(meta_held_at_first_level)) return std::nullopt;
  return wire::encode_text(NumberRecord{2});
}

}  // namespace

// The rows as a shard's state.
class HeldRows::Reader final : public ReadContext {
 public:
  Reader(const HeldRows& rows, ShardId shard) : rows_(rows), shard_(shard) {}
  std::optional<std::string> get(std::string_view key) const override {
    if (!is_kept(key)) return row_of_other_table(key, rows_.level_);
    if (is_of_entries(key)) {
      const auto entry = rows_.entries_.first_from(directory_in_key(key), cookie_in(key));
      return entry && entry->cookie == cookie_in(key) ? std::optional<std::string>(entry->value)
                                                      : std::nullopt;
    }
    const auto at = rows_.rows_.find(SearchedKey(key));
    return at == rows_.rows_.end() ? std::nullopt : std::optional(at->second);
  }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    if (is_of_entries(prefix)) {
      const InodeId directory = directory_in_key(prefix);
      auto entry = rows_.entries_.first_from(directory, cookie_in(first));
      while (entry && visit(dentry_key(directory, entry->cookie), std::string(entry->value)))
        entry = rows_.entries_.first_from(directory, entry->cookie + 1);
      return;
    }
    auto at = rows_.rows_.lower_bound(SearchedKey(std::max(prefix, first)));
    while (at != rows_.rows_.end() && at->first.text.starts_with(prefix)) {
      // The visitor may remove this very row.
      const std::string key = at->first.text, value = at->second;
      if (!visit(key, value)) return;
      at = rows_.rows_.upper_bound(SearchedKey(key));
    }
  }
  ShardId shard() const override { return shard_; }
  // With one shard, a rename would look for a loop by itself, among ancestors that are not held.
  u16 shard_count() const override { return std::max<u16>(rows_.shard_count_, 2); }

 private:
  const HeldRows& rows_;
  ShardId shard_;
};

// One step. Takes back what it has done unless keep() is called.
class HeldRows::Change final : public ApplyContext {
 public:
  Change(HeldRows& rows, ShardId shard, SessionId session)
      : rows_(rows), reader_(rows, shard), request_{session, 0, 0} {
    undo_.reserve(kRowsOfStep);
  }
  ~Change() override {
    for (auto at = undo_.rbegin(); at != undo_.rend(); ++at) rows_.set(at->first, std::move(at->second));
  }
  void keep() { undo_.clear(); }
  std::vector<Cost> costs() const;

  std::optional<std::string> get(std::string_view key) const override { return reader_.get(key); }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    reader_.scan(prefix, first, visit);
  }
  ShardId shard() const override { return reader_.shard(); }
  u16 shard_count() const override { return reader_.shard_count(); }
  void put(std::string key, std::string value) override { change(std::move(key), std::move(value)); }
  void remove(std::string key) override { change(std::move(key), std::nullopt); }
  Hlc hlc() const override { return rows_.clock_; }
  Hlc tick() override { return ++rows_.clock_; }
  const cluster::RequestId& request() const override { return request_; }
  void emit(ShardId, u16, Buffer) override {}  // the shard sends its messages when it runs the step
  bool lacks(const QuotaSubject&, const QuotaUse&) override { return false; }
  bool keeps_accounts() const override { return false; }
  u64 next(std::string_view) override { return 0; }

 private:
  void change(std::string key, std::optional<std::string> value) {
    if (!is_kept(key)) return;
    std::optional<std::string> before = rows_.set(key, std::move(value));
    undo_.emplace_back(std::move(key), std::move(before));
  }
  HeldRows& rows_;
  Reader reader_;
  cluster::RequestId request_;
  std::vector<std::pair<std::string, std::optional<std::string>>> undo_;
};

std::vector<HeldRows::Cost> HeldRows::Change::costs() const {
  // A row may have changed more than once. The first entry has what it was before the step.
  std::map<std::string_view, const std::optional<std::string>*> changed;
  for (const auto& [key, value] : undo_)
    if (static_cast<Table>(key.front()) == Table::inode) changed.emplace(key, &value);
  std::vector<Cost> out;
  for (const auto& [key, value] : changed) {
    const std::optional<Inode> now = load<Inode>(key);
    if (!now) continue;
    Charge before;
    if (*value) {
      const Result<Inode> then = wire::decode<Inode>(as_bytes(**value));
      CFS_CHECK(then.has_value());
      before = charge_of(*then);
    }
    const Charge after = charge_of(*now);
    const QuotaUse more = growth_of(before, after);
    if (more.bytes > 0 || more.inodes > 0)
      out.push_back({after.payers, more, *value && before.payers != after.payers});
  }
  return out;
}

// What a row takes, with what the map needs for it.
static std::size_t cost_of_row(std::string_view key, std::string_view value) {
  return key.size() + value.size() + kRowCosts;
}

std::optional<std::string> HeldRows::set(std::string_view key, std::optional<std::string> value) {
  if (is_of_entries(key)) return entries_.set(directory_in_key(key), cookie_in(key), value);
  const SearchedKey searched(key);
  const auto at = rows_.lower_bound(searched);
  if (value) bytes_ += cost_of_row(key, *value);
  if (at == rows_.end() || searched < at->first) {
    if (value) rows_.emplace_hint(at, std::string(key), std::move(*value));
    return std::nullopt;
  }
  bytes_ -= cost_of_row(key, at->second);
  std::string before = std::move(at->second);
  if (value)
    at->second = std::move(*value);
  else
    rows_.erase(at);
  return before;
}

void HeldRows::remove_all(const std::string& prefix) {
  for (auto at = rows_.lower_bound(SearchedKey(prefix));
       at != rows_.end() && at->first.text.starts_with(prefix);) {
    bytes_ -= cost_of_row(at->first.text, at->second);
    at = rows_.erase(at);
  }
}

void HeldRows::put_inode(const Inode& inode) { set(inode_key(inode.id), wire::encode_text(inode)); }

void HeldRows::put_entry(InodeId directory, const Dentry& entry, u64 cookie) {
  entries_.set(directory, cookie, wire::encode_text(entry));
}

void HeldRows::put_entry(InodeId directory, const Dentry& entry) {
  const DentryPlace place =
      find_place(Reader(*this, directory.shard()), directory, entry.name, cookie_of(entry.name));
  if (place.free) put_entry(directory, entry, *place.free);
}

void HeldRows::remove_entry(InodeId directory, std::string_view name) {
  Change change(*this, directory.shard(), {});
  if (const auto slot = find_dentry(change, directory, name)) remove_dentry(change, directory, slot->cookie);
  change.keep();
}

std::optional<Dentry> HeldRows::find_entry(InodeId directory, std::string_view name) const {
  auto slot = find_dentry(Reader(*this, directory.shard()), directory, name);
  return slot ? std::optional(std::move(slot->dentry)) : std::nullopt;
}

std::vector<InodeId> HeldRows::unknown_files_after(InodeId directory, std::string_view name, std::size_t most,
                                                   const std::function<bool(InodeId)>& is_known) const {
  std::vector<InodeId> out;
  const Reader reader(*this, directory.shard());
  const auto slot = find_dentry(reader, directory, name);
  if (!slot || most == 0) return out;
  std::size_t looked_at = 0;
  reader.scan(dentries_key(directory), dentry_key(directory, slot->cookie + 1),
              [&](std::string_view, std::string_view value) {
                const Result<Dentry> entry = wire::decode<Dentry>(as_bytes(value));
                const bool is_here =
                    entry && !entry->name.empty() && entry->inode.shard() == slot->dentry.inode.shard();
                if (is_here && entry->type != FileType::directory && !is_known(entry->inode))
                  out.push_back(entry->inode);
                return out.size() < most && ++looked_at < 2 * most;
              });
  return out;
}

std::vector<InodeId> HeldRows::unknown_files_after(InodeId directory, InodeId file, std::size_t most,
                                                   const std::function<bool(InodeId)>& is_known) {
  SortedFiles& sorted = sorted_[directory];
  const u64 entries = find_inode(directory).value_or(Inode()).size;
  if (!std::ranges::binary_search(sorted.ids, file) && ++sorted.misses * kSortedForMiss >= entries) {
    sorted = {};
    for (auto at = entries_.first_from(directory, 0); at; at = entries_.first_from(directory, at->cookie + 1))
      if (const Result<Dentry> entry = wire::decode<Dentry>(as_bytes(at->value));
          entry && entry->type != FileType::directory)
        sorted.ids.push_back(entry->inode);
    std::ranges::sort(sorted.ids);
  }
  std::vector<InodeId> out;
  auto next = std::ranges::upper_bound(sorted.ids, file);
  for (; most != 0 && next != sorted.ids.end() && next->shard() == file.shard(); --most, ++next)
    if (!is_known(*next)) out.push_back(*next);
  return out;
}

std::optional<Inode> HeldRows::find_inode(InodeId inode) const {
  return Reader(*this, inode.shard()).load<Inode>(inode_key(inode));
}

std::vector<FileLock> HeldRows::find_locks(InodeId inode) const {
  const Reader reader(*this, inode.shard());
  return reader.load<FileLocksRecord>(file_locks_key(inode)).value_or(FileLocksRecord{}).locks;
}

void HeldRows::put_range(const ReadFragments::Reply& range) {
  const FragmentRecord record{directory_of(range.inode), range.first, range.end, range.fragments};
  set(fragments_key(range.inode.id), wire::encode_text(record));
}

void HeldRows::put_lists(InodeId inode, const AccessLists& lists) {
  if (CFS_MUTANT(meta_held_without_lists)) return;
  if (!lists.access_acl.empty()) set(xattr_key(inode, kAccessAcl), lists.access_acl);
  if (!lists.default_acl.empty()) set(xattr_key(inode, kDefaultAcl), lists.default_acl);
}

void HeldRows::put_locks(InodeId inode, std::vector<FileLock> locks) {
  const std::string record(wire::encode(FileLocksRecord{std::move(locks)}).text());
  set(file_locks_key(inode), record);
}

void HeldRows::forget(InodeId inode) {
  set(file_locks_key(inode), std::nullopt);
  set(inode_key(inode), std::nullopt);
  set(orphan_key(inode), std::nullopt);
  set(fragments_key(inode), std::nullopt);
  entries_.forget(inode);
  sorted_.erase(inode);
  remove_all(xattrs_key(inode));
  forget_extents(inode);
}

void HeldRows::sketch_extents(InodeId file) {
  forget_extents(file);
  const Inode inode = find_inode(file).value_or(Inode());
  if (inode.size == 0) return;
  set(extent_key(file, inode.extent_generation, inode.size),
      wire::encode_text(Extent{0, inode.size, ChunkRef()}));
}

void HeldRows::forget_extents(InodeId file) { remove_all(Key(Table::extent).be64(file.value).take()); }

void HeldRows::clear() {
  rows_.clear();
  entries_.clear();
  sorted_.clear();
  bytes_ = 0;
}

Result<Buffer> HeldRows::run(ShardId shard, SessionId session, const Step& step, const Pays& pays,
                             Step* spanning) {
  Change change(*this, shard, session);
  Result<Buffer> reply = run_step(change, step, spanning);
  if (reply && pays && !std::ranges::all_of(change.costs(), pays))
    return fail(Errc::quota_exceeded, "no quota is set aside for it");
  if (reply) change.keep();
  return reply;
}

Result<Buffer> HeldRows::query(ShardId shard, u16 kind, const Buffer& body) const {
  const OperationTable::Query* query = namespace_operations().find_query(kind);
  if (query == nullptr) return fail(Errc::unsupported, fmt::format("no query of kind {:#x}", kind));
  return (*query)(Reader(*this, shard), body);
}

std::optional<Claims> HeldRows::claims(ShardId shard, u16 kind, const Buffer& body) const {
  const auto request = namespace_operations().decode(kind, body);
  if (!request || *request == nullptr) return std::nullopt;
  return (*request)->claims(Reader(*this, shard));
}

}  // namespace claudefs::meta

#include "meta/detail/suspension.h"

#include <algorithm>

#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/level.h"
#include "meta/ops/prepared_steps.h"
#include "meta/replay.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
namespace {

std::string suspensions_key() { return Key(Table::suspension).text("s").take(); }
std::string suspension_key(SessionId session) {
  return Key(Table::suspension).text("s").be64(session.value).take();
}
std::string courtesy_locks_key(InodeId file) {
  return Key(Table::suspension).text("c").be64(file.value).take();
}
// Files share a fixed number of rows, so these need no cleanup.
std::string last_lock_key(InodeId file) {
  constexpr u64 kRows = 16'381;
  return Key(Table::suspension).text("l").be16(static_cast<u16>(file.value % kRows)).take();
}

std::vector<FileLock> courtesy_locks_on(const ReadContext& context, InodeId file) {
  return context.load<FileLocksRecord>(courtesy_locks_key(file)).value_or(FileLocksRecord{}).locks;
}

std::vector<FileLock> take_courtesy_locks(ApplyContext& context, SessionId session, InodeId file) {
  std::vector<FileLock> own, others;
  for (const FileLock& lock : courtesy_locks_on(context, file))
    (lock.session == session ? own : others).push_back(lock);
  if (others.empty())
    context.remove(courtesy_locks_key(file));
  else
    context.store(courtesy_locks_key(file), FileLocksRecord{std::move(others)});
  return own;
}

// NFS, whose owners have an identity, sends flock as a lock on bytes.
bool displaces(const SetLock& granted, const FileLock& kept) {
  const FileLock& lock = granted.lock;
  return (lock.flock == kept.flock || granted.identity != 0) && (lock.exclusive || kept.exclusive) &&
         lock.start <= kept.end && kept.start <= lock.end;
}

}  // namespace

std::optional<SuspensionRecord> load_suspension(const ReadContext& context, SessionId session) {
  return context.load<SuspensionRecord>(suspension_key(session));
}

bool has_courtesy_locks(const ReadContext& context, InodeId file) {
  return context.get(courtesy_locks_key(file)).has_value();
}

Hlc last_suspension(const ReadContext& context) { return last_suspension_in(context, VolumeId{}); }

Hlc last_suspension_in(const ReadContext& context, VolumeId volume) {
  Hlc last{};
  context.scan(suspensions_key(), suspensions_key(), [&](std::string_view key, std::string_view value) {
    if (volume != VolumeId{} && volume_of(SessionId{number_in(key, 2)}) != volume) return true;
    const Result<SuspensionRecord> record = wire::decode<SuspensionRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    last = std::max(last, record->since);
    return true;
  });
  return last;
}

void begin_suspension(ApplyContext& context, SessionId session) {
  std::map<InodeId, std::vector<FileLock>> held;
  const std::string table = key_of_table(Table::file_lock);
  context.scan(table, table, [&](std::string_view key, std::string_view value) {
    const Result<FileLocksRecord> record = wire::decode<FileLocksRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    for (const FileLock& lock : record->locks)
      if (lock.session == session) held[InodeId{number_in(key, table.size())}].push_back(lock);
    return true;
  });
  SuspensionRecord record{.since = context.hlc()};
  for (auto& [file, locks] : held) {
    record.locked.push_back(file);
    std::ranges::copy(courtesy_locks_on(context, file), std::back_inserter(locks));
    context.store(courtesy_locks_key(file), FileLocksRecord{std::move(locks)});
  }
  context.store(suspension_key(session), record);
}

void restore_locks(ApplyContext& context, SessionId suspended) {
  SuspensionRecord record = *load_suspension(context, suspended);
  for (const InodeId file : std::exchange(record.locked, {})) {
    const std::optional<std::string> last = context.get(last_lock_key(file));
    bool restored = true;
    for (FileLock lock : take_courtesy_locks(context, suspended, file)) {
      lock.session = context.request().session;
      const Step step{SetLock::kKind, wire::encode(SetLock{file, lock}), context.now()};
      restored = restored && run_promised(context, step, false).has_value();
    }
    if (!restored) record.revoked.push_back(file);
    if (last) context.put(last_lock_key(file), *last);  // these locks are not new
  }
  context.store(suspension_key(suspended), record);
}

void revoke_locks(ApplyContext& context, SessionId session, InodeId file) {
  std::optional<SuspensionRecord> record = load_suspension(context, session);
  if (!record || std::ranges::count(record->revoked, file) != 0) return;
  (void)take_courtesy_locks(context, session, file);
  std::erase(record->locked, file);
  record->revoked.push_back(file);
  context.store(suspension_key(session), *record);
}

void end_suspension(ApplyContext& context, SessionId session) {
  const std::optional<SuspensionRecord> record = load_suspension(context, session);
  if (!record) return;
  for (const InodeId file : record->locked) (void)take_courtesy_locks(context, session, file);
  context.remove(suspension_key(session));
}

void note_lock_granted(ApplyContext& context, const SetLock& granted) {
  if (!context.keeps_accounts() || level_of(context) < kReplayLevel) return;
  context.store(last_lock_key(granted.inode), LastLockRecord{context.hlc(), granted.lock.session});
  for (const FileLock& kept : courtesy_locks_on(context, granted.inode))
    if (displaces(granted, kept)) revoke_locks(context, kept.session, granted.inode);
}

bool was_locked_by_others(const ApplyContext& context, SessionId suspended, InodeId file) {
  const auto last = context.load<LastLockRecord>(last_lock_key(file));
  if (!last || last->session == suspended || last->session == context.request().session) return false;
  return last->at > load_suspension(context, suspended).value_or(SuspensionRecord{}).since;
}

}  // namespace claudefs::meta

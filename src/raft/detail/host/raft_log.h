// All groups' entries, hard states and starts in one store::Log (docs/formats/raft-log.md).
// Only the LogWriter appends and collects, one at a time, so that the records have one order.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/fields.h"
#include "raft/entry_log.h"
#include "store/encryption.h"
#include "store/log.h"

namespace claudefs::raft {

// What one group adds. The start comes first, then the entries. These replace all entries from their first
// index on.
struct GroupRecord {
  ShardId group{};
  std::optional<HardState> hard_state;
  std::optional<LogStart> start;
  std::vector<Entry> entries;
  static auto fields(auto& self) { return field_list(self.group, self.hard_state, self.start, self.entries); }
};
struct LogBatch {
  std::vector<GroupRecord> groups;
  // The log was damaged when it was opened: ignore everything between the damage and this record.
  bool resumes = false;
  static auto fields(auto& self) { return field_list(self.groups, self.resumes); }
};

// A record that is ready to be written.
struct EncodedBatch {
  Buffer record;
  u32 crc = 0;
  u32 key_version = 0;  // the record's key is not older
  LogBatch outline;     // without the commands
};

class RaftLog {
 public:
  struct Options {
    u64 file_bytes = 32u << 20;
    u64 keep_bytes = 64u << 20;
    std::size_t entry_bytes_max = 4u << 20;  // must not shrink while the log holds longer entries
    store::CipherPtr cipher = {};
  };
  struct Found {
    HardState hard_state;
    LogStart start;
    EntryLog log;
    std::map<LogIndex, Configuration> changes;  // changes of members in the log
  };
  static runtime::Task<Result<std::unique_ptr<RaftLog>>> open(runtime::Env& env, std::string directory,
                                                              Options options);
  // Reads the log without changing it, and returns damage(). `visit` gets each readable batch; `counts` is
  // false for those that follow damage. Errors: not_found (the directory is missing), and those of open().
  using Visit = std::function<void(const LogBatch& batch, bool counts)>;
  static runtime::Task<Result<std::string>> inspect(runtime::Env& env, std::string directory, Visit visit,
                                                    store::CipherPtr cipher);
  // What the log knows of a group, or nothing.
  std::optional<Found> find(ShardId group) const;
  std::vector<ShardId> groups() const;
  // Why records are missing in the middle of the log; empty if none are. The log then stands where it was
  // before the damage, so votes and acknowledged entries of any group may be forgotten. Call resume() before
  // you append.
  const std::string& damage() const { return damage_; }
  runtime::Task<Result<void>> resume();
  // Any thread may call these two.
  std::vector<EncodedBatch> encode(std::vector<GroupRecord> records) const;
  Result<LogBatch> decode(const Buffer& record) const;
  // Removes from `batches` what it has written.
  runtime::Task<Result<void>> append_encoded(std::vector<EncodedBatch>* batches);
  runtime::Task<Result<void>> append(std::vector<GroupRecord> records);
  // The record that has the group's entry `index`.
  struct Stored {
    Buffer record;
    LogIndex last;  // later entries in it were overwritten; 0: there is no such record
  };
  runtime::Task<Result<Stored>> read(ShardId group, LogIndex index);
  // The group's last entry in files that are older than what must be kept; 0 if there is none.
  LogIndex last_beyond_keep(ShardId group) const;
  // Removes files without live entries. First writes again what else is live in them.
  runtime::Task<Result<void>> collect();
  // The log's files, and a full check of one of them. Errors: corrupt (collect() removes the file as soon as
  // nothing needs it), not_found, io_error.
  std::vector<store::LogFileInfo> files() const { return log_->files(); }
  runtime::Task<Result<void>> verify(u32 file);
  runtime::Task<Result<void>> replace_files();  // see replace_log_files()
  u32 oldest_file() const { return oldest_file_; }
  u32 current_file() const { return log_->current_file(); }
  u64 disk_bytes() const { return log_->disk_bytes(); }
  runtime::Task<void> stop() { return log_->stop(); }

 private:
  struct Span {
    LogIndex first, last;
    store::LogPosition position;
  };
  struct Group {
    HardState hard_state;
    LogStart start;
    u32 hard_file = 0;
    u32 start_file = 0;
    EntryLog log;  // terms only
    std::map<LogIndex, Configuration> changes;
    // During a replay: the entries before log.start() were in a file that has been removed. The record with
    // the new start is still to come.
    bool awaits_start = false;
    std::deque<Span> spans;
  };
  RaftLog(runtime::Env& env, Options options) : env_(env), options_(std::move(options)) {}
  store::Replay begin_replay();
  Result<void> end_replay();
  void replay(store::LogPosition position, const Buffer& content);
  void bridge_gap(Group& group, const GroupRecord& record);
  void damaged(store::LogPosition position, const std::string& why);
  void drop_headless();
  void note(const GroupRecord& record, store::LogPosition position);
  void note_start(Group& group, const LogStart& start, store::LogPosition position);
  void note_entries(Group& group, const std::vector<Entry>& entries, store::LogPosition position);
  u32 keep_from_file() const;
  bool has_entries_in(u32 file) const;
  std::vector<GroupRecord> others_in(u32 file) const;

  std::size_t record_bytes() const;
  u32 key_version() const { return options_.cipher ? options_.cipher->version() : 0; }
  void seal(EncodedBatch& batch, Buffer plain) const;

  runtime::Env& env_;
  const Options options_;
  std::unique_ptr<store::Log> log_;
  std::map<ShardId, Group> groups_;
  u32 oldest_file_ = UINT32_MAX;
  u32 keep_none_below_ = 0;  // files that are damaged or under an old key, and all older ones
  std::optional<Error> replay_error_;
  std::string damage_;
  Visit visit_;  // may be empty
};

}  // namespace claudefs::raft

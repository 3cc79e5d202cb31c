#include "raft/log_recovery.h"

#include <algorithm>

#include <fmt/format.h>

#include "raft/detail/host/rejoin.h"
#include "runtime/replace_file.h"

namespace claudefs::raft {
namespace {

class LogInspector {
 public:
  explicit LogInspector(AppliedEnds applied) : applied_(std::move(applied)) {}

  void visit(const LogBatch& batch, bool counts) {
    for (const GroupRecord& record : batch.groups) {
      if (record.hard_state) out_.highest_term = std::max(out_.highest_term, record.hard_state->term);
      if (record.start && record.start->index > applied_[record.group].index) out_.state_is_behind = true;
      follow_voters(record);
      if (counts) follow_entries(record);
    }
  }

  LogInspection finish(std::string damage) && {
    out_.has_holes = !damage.empty();
    if (out_.has_holes) out_.damage = std::move(damage);
    for (const auto& [group, applied] : applied_)
      if (out_.damage.empty() && last_[group] < applied.index)
        out_.damage = fmt::format("shard {} has applied entry {}, but its log ends at {}", group,
                                  applied.index, last_[group]);
    for (const auto& [group, voters] : voters_) {
      if (voters == 1) out_.has_unreplicated = true;
      if (voters == 0 && out_.damage.empty())
        out_.damage = fmt::format("the members of shard {} are lost", group);
    }
    return std::move(out_);
  }

 private:
  void follow_voters(const GroupRecord& record) {
    const auto note = [&](const Configuration& members) {
      voters_[record.group] = members.voters.size();
      if (members.everyone().size() > 1) out_.has_peers = true;
    };
    // A start is written long after its index, so it may name the members from before the group grew.
    if (record.start && voters_[record.group] <= 1) note(record.start->configuration);
    for (const Entry& entry : record.entries) {
      if (entry.index == LogIndex{1}) voters_.emplace(record.group, 1);
      if (entry.kind != EntryKind::configuration) continue;
      if (const Result<Configuration> members = wire::decode<Configuration>(entry.data)) note(*members);
    }
  }

  // Stops for all groups at the first gap, so that they end at the same moment.
  void follow_entries(const GroupRecord& record) {
    if (!out_.damage.empty()) return;
    LogIndex& last = last_[record.group];
    if (record.start) last = std::max(last, record.start->index);
    const LogIndex applied = applied_[record.group].index;
    std::vector<Committed>& unapplied = out_.unapplied[record.group];
    for (const Entry& entry : record.entries) {
      last = entry.index;
      const u64 before = entry.index > applied ? entry.index.value - applied.value - 1 : 0;
      if (before > unapplied.size()) {
        out_.damage = fmt::format("shard {} lacks entries before {}", record.group, entry.index);
        return;
      }
      unapplied.resize(before);
      if (entry.index > applied)
        unapplied.push_back(
            {entry.index, entry.term, entry.kind == EntryKind::command ? entry.data : Buffer()});
    }
  }

  AppliedEnds applied_;
  std::map<ShardId, LogIndex> last_;
  std::map<ShardId, std::size_t> voters_;
  LogInspection out_;
};

}  // namespace

runtime::Task<Result<LogInspection>> inspect_log(runtime::Env& env, std::string directory,
                                                 AppliedEnds applied, store::CipherPtr cipher) {
  LogInspector inspector(std::move(applied));
  const RaftLog::Visit visit = [&inspector](const LogBatch& batch, bool counts) {
    inspector.visit(batch, counts);
  };
  const Result<std::string> damage =
      co_await RaftLog::inspect(env, std::move(directory), visit, std::move(cipher)).result();
  if (!damage && damage.error().code != Errc::not_found) co_return fail(damage.error());
  LogInspection out = std::move(inspector).finish(damage.value_or(""));
  if (!damage && !out.damage.empty()) out.damage = "the directory is missing";
  co_return out;
}

runtime::Task<Result<void>> create_log(runtime::Env& env, std::string directory, NodeId self,
                                       AppliedEnds applied, Term term) {
  std::vector<GroupRecord> records;
  for (const auto& [group, end] : applied)
    if (end.index != LogIndex{})
      records.push_back({group,
                         HardState{std::max(term, end.term), self},
                         LogStart{end.index, end.term, Configuration::of({self})},
                         {}});
  RaftLog::Options options;
  options.file_bytes = options.entry_bytes_max;
  const std::unique_ptr<RaftLog> log = co_await RaftLog::open(env, directory, options);
  const Result<void> written = co_await log->append(std::move(records)).result();
  co_await log->stop();
  if (!written) co_return written;
  co_return co_await runtime::replace_file(&env.disk(), directory + "/" + kMemberFile, Buffer()).result();
}

}  // namespace claudefs::raft

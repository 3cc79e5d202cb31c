#include "node/shard_copier.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/backup.h"
#include "data/restore.h"
#include "meta/level.h"
#include "meta/warming.h"
#include "net/partition.h"
#include "node/part_writer.h"
#include "runtime/compute.h"
#include "runtime/reactors.h"
#include "runtime/rounds.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr runtime::Duration kCutWithin = 20s;
constexpr runtime::Duration kCutKeptUnasked = 10min;  // while shard 0 does not answer
constexpr std::size_t kShardsAtOnce = 2;
constexpr i64 kMostAhead = 5;  // seconds, of the moment that is chosen
constexpr std::size_t kKeysAtOnce = 500;
// A new cluster reads all parts, one after the other.
constexpr std::size_t kPartsMost = 32;
constexpr std::size_t kIncrementKeyBytes = 256_MiB;  // of a node

// Stamps only grow. After a clock was ahead, they stand still until the time has reached them, and say
// nothing of the order in which shards did what.
Error too_late(ShardId shard, meta::Hlc last, runtime::WallTime now) {
  const i64 ahead = meta::time_of(last).seconds - now.ns / 1'000'000'000;
  if (ahead <= kMostAhead) return {Errc::conflict, fmt::format("shard {} heard too late of the copy", shard)};
  return {
      Errc::conflict,
      fmt::format("a clock was ahead, and changes have stamps of the future: no copy can be made for {} s",
                  ahead)};
}

// Changes cost less than all rows, until they add up.
bool may_add_to(const ShardCopy& before) {
  if (before.parts.empty() || before.parts.size() >= kPartsMost) return false;
  u64 changes = 0;
  for (const CopyPart& part : before.parts) changes += part.bytes;
  return changes <= 2 * before.parts.front().bytes;
}

Task<std::vector<std::string_view>> sort_keys(runtime::Env& env, meta::KeyTexts texts) {
  const auto out = std::make_shared<std::vector<std::string_view>>();
  u64 bytes = 0;
  for (const auto& text : texts) bytes += text->size();
  co_await runtime::compute(env, 1, bytes, [out, texts](std::size_t) { *out = meta::keys_in(texts); });
  co_return std::move(*out);
}

// Nothing: this replica does not know what changed since that backup.
Task<Result<std::optional<meta::KeyTexts>>> changed_keys(runtime::Env* env, meta::ShardCut* cut, u64 since) {
  if (cut->written()) co_return cut->written();
  if (!co_await cut->open_change_log(since)) co_return std::optional<meta::KeyTexts>();
  CFS_PROBE(node_change_log_read, "a new leader continues the increments of the previous one");
  for (meta::KeyTexts texts;; co_await env->executor().sleep(1ms)) {
    std::string keys = co_await cut->next_logged_keys();
    if (keys.empty()) co_return std::optional(std::move(texts));
    texts.push_back(std::make_shared<const std::string>(std::move(keys)));
  }
}

Task<Result<std::vector<Buffer>>> read_increment(CopyStore objects, ShardId shard, CopyPart part,
                                                 u32 object) {
  if (part.objects != 0) co_return co_await objects.get({part.copy, shard, object});
  const std::vector<Buffer> all = co_await objects.get(small_parts_of(part.copy));
  for (const Buffer& piece : all) {
    SmallPart small = co_await wire::decode<SmallPart>(piece);
    if (small.shard == shard) co_return std::move(small.pieces);
  }
  co_return fail(Errc::corrupt, fmt::format("backup {} lacks the rows of shard {}", part.copy, shard));
}

Task<Result<std::string>> read_increment_keys(CopyStore objects, ShardId shard, CopyPart part) {
  std::string keys;
  for (u32 object = 0; object < std::max(part.objects, 1u); ++object) {
    const std::vector<Buffer> pieces = co_await read_increment(objects, shard, part, object);
    for (const Buffer& piece : pieces) {
      const meta::ChangedRows changed = co_await wire::decode<meta::ChangedRows>(piece);
      for (const meta::Row& row : changed.rows) meta::append_key(keys, row.key);
      for (const std::string& key : changed.removed) meta::append_key(keys, key);
    }
  }
  co_return keys;
}

// A cut reads on the reactor. These read ahead in the current state, which has mostly the same blocks.
void read_piece_ahead(const meta::ReadContext& state, const std::string& from) {
  constexpr u64 kAheadBytes = 1_MiB + 64_KiB;  // a little more than a piece
  u64 bytes = 0;
  state.scan({}, from, [&bytes](std::string_view key, std::string_view value) {
    bytes += key.size() + value.size();
    return bytes < kAheadBytes;
  });
}
// Each scan has an end. Otherwise that of a removed row would pass all removed rows after it.
void read_keys_ahead(const meta::ReadContext& state, const std::vector<std::string>& keys) {
  for (const std::string& key : keys)
    state.scan(key, key, [](std::string_view, std::string_view) { return false; });
}

}  // namespace

struct ShardCopier::Job {
  Job(runtime::Executor& executor, BeginShardCopy given) : order(std::move(given)), cut(executor) {}
  u64 name() const { return order.name != 0 ? order.name : order.copy; }
  static meta::ShardMachine::Cut receiver_of(std::shared_ptr<Job> job) {
    return [job = std::move(job)](std::unique_ptr<meta::ShardCut> rows) {
      if (job->outcome) return;  // given up, and nobody would let go of the rows that a snapshot keeps
      job->rows = std::move(rows);
      job->cut.set();
    };
  }

  BeginShardCopy order;
  runtime::Event cut;
  std::unique_ptr<meta::ShardCut> rows;
  std::optional<Result<void>> outcome;
  ShardCopyReply reply;
};

ShardCopier::ShardCopier(CopierParts parts, const runtime::NamedSemaphores& of_node)
    : parts_(std::move(parts)), permits_(of_node.get("backup", kShardsAtOnce)) {
  scope_.emplace(parts_.env.executor());
  scope_->spawn(report_until_stopped());
}

void ShardCopier::add_to(meta::ShardService& service, const std::shared_ptr<ShardCopier>& self) {
  using Answer = Task<Result<Buffer>> (ShardCopier::*)(ShardId, Buffer);
  const auto add = [&](u16 kind, Answer answer) {
    service.add_procedure(kind, [self, answer](ShardId shard, cluster::RequestId, Buffer body) {
      return ((*self).*answer)(shard, std::move(body));
    });
  };
  add(BeginShardCopy::kKind, &ShardCopier::begin);
  add(AskShardCopy::kKind, &ShardCopier::answer);
  add(AskCopiedContent::kKind, &ShardCopier::say_content);
}

bool ShardCopier::has_job(ShardId shard, u64 copy) const {
  const auto known = jobs_.find(shard);
  return known != jobs_.end() && known->second->order.copy == copy;
}

bool ShardCopier::resumes_backups(ShardId shard) const {
  const meta::ShardMachine* machine = parts_.service.machine(shard);
  return machine != nullptr && meta::level_of(machine->reader()) >= meta::kResumedBackupLevel;
}

void ShardCopier::start(ShardId shard, const JobPtr& job) {
  jobs_[shard] = job;
  scope_->spawn(copy(shard, job));
}

Task<Result<Buffer>> ShardCopier::begin(ShardId shard, Buffer body) {
  BeginShardCopy order = co_await wire::decode<BeginShardCopy>(body);
  if (order.name != 0) {
    co_await resume(shard, std::move(order));
    co_return wire::encode(meta::Nothing{});
  }
  const meta::ReadContext& state = parts_.service.machine(shard)->reader();
  // An earlier leader may have got the same request, and be writing under this number.
  const bool is_begun = meta::awaited_backup(state).value_or(meta::LogChanges{}).backup == order.copy;
  if (!is_begun && meta::level_of(state) >= meta::LogChanges::kLevel) {
    const meta::LogChanges op{order.copy, order.since, resumes_backups(shard) ? order.at : meta::Hlc{}};
    co_await parts_.service.propose_op(shard, op);
  }
  if (is_begun || has_job(shard, order.copy)) co_return wire::encode(meta::Nothing{});
  if (!scope_) co_return fail(Errc::unavailable, "this node stops");
  const auto job = std::make_shared<Job>(parts_.env.executor(), std::move(order));
  meta::ShardMachine& machine = *parts_.service.machine(shard);
  if (!machine.cut_at({job->order.at, job->order.copy, job->order.since}, Job::receiver_of(job)))
    co_return fail(too_late(shard, machine.last_hlc(), parts_.env.wall_now()));
  if (parts_.store_soon) parts_.store_soon(shard, job->order.at);
  start(shard, job);
  co_return wire::encode(meta::Nothing{});
}

Task<Result<void>> ShardCopier::resume(ShardId shard, BeginShardCopy order) {
  const auto claim = co_await parts_.service.propose_op(shard, meta::ClaimBackupNumber{order.name});
  if (!claim.granted || has_job(shard, order.copy)) co_return Result<void>();
  meta::ShardMachine* const machine = parts_.service.machine(shard);
  if (!scope_ || machine == nullptr || machine->spare_cut() != order.copy)
    co_return fail(
        Errc::not_found,
        fmt::format("shard {} has a new leader that was down or behind at the backup's moment", shard));
  const auto job = std::make_shared<Job>(parts_.env.executor(), std::move(order));
  machine->take_spare_cut(Job::receiver_of(job));
  start(shard, job);
  co_return Result<void>();
}

// The coordinator can reach only leaders. So former ones tell it of their parts, and learn when to let go.
Task<void> ShardCopier::report_parts() {
  ReportShardCopies report;
  std::map<ShardId, u64> held;
  for (ShardId shard{}; shard.value < parts_.service.shard_count(); ++shard.value)
    if (const meta::ShardMachine* machine = parts_.service.machine(shard);
        machine && machine->spare_cut() != 0)
      held[shard] = machine->spare_cut();
  std::map<ShardId, JobPtr> unled;
  for (const auto& [shard, job] : jobs_)
    if (!parts_.service.leads(shard) && resumes_backups(shard) && !CFS_MUTANT(backup_ends_with_leadership)) {
      unled[shard] = job;
      report.copy = std::max(report.copy, job->order.copy);
    }
  for (const auto& [shard, job] : unled)
    if (job->order.copy == report.copy && job->outcome.value_or(Result<void>()))
      report.parts[shard] = wire::encode(job->reply.done ? job->reply : ShardCopyReply());
  if (held.empty() && unled.empty()) {
    answered_at_ = parts_.env.now();
    co_return;
  }
  const auto reply = co_await parts_.service.call_op(ShardId{0}, std::move(report)).result();
  if (reply) answered_at_ = parts_.env.now();
  if (!reply && parts_.env.now() - answered_at_ < kCutKeptUnasked) co_return;
  const u64 needed = reply ? reply->collecting : 0;
  for (const auto& [shard, number] : held)
    if (meta::ShardMachine* machine = parts_.service.machine(shard);
        number != needed && machine != nullptr && machine->spare_cut() == number)
      machine->drop_spare_cut();
  for (const auto& [shard, job] : unled)
    if (job->order.copy != needed && has_job(shard, job->order.copy)) jobs_.erase(shard);
}

Task<void> ShardCopier::report_until_stopped() {
  answered_at_ = parts_.env.now();
  for (;;) {
    co_await runtime::sleep_until_round(parts_.env.executor(), kReportPartsEvery);
    co_await report_parts();
  }
}

Task<Result<Buffer>> ShardCopier::answer(ShardId shard, Buffer body) {
  const AskShardCopy op = co_await wire::decode<AskShardCopy>(body);
  if (!has_job(shard, op.copy) && resumes_backups(shard))
    co_return wire::encode(ShardCopyReply{.has_no_writer = true});
  if (!has_job(shard, op.copy))
    co_return fail(Errc::conflict, fmt::format("shard {} has another leader now", shard));
  const Job& job = *jobs_.at(shard);
  // The outcome is final. With a retryable code, the router would ask for a minute and then hide the cause.
  if (job.outcome && !*job.outcome && is_retryable(job.outcome->error().code))
    co_return fail(Errc::io_error, job.outcome->error().text);
  if (job.outcome && !*job.outcome) co_return fail(job.outcome->error());
  co_return wire::encode(job.reply);
}

Task<Result<Buffer>> ShardCopier::say_content(ShardId shard, Buffer body) {
  const AskCopiedContent op = co_await wire::decode<AskCopiedContent>(body);
  const auto job = jobs_.find(shard);
  // A backup that builds on none is the first in this store, or follows damage.
  const data::AskBackupContent request{op.at, job != jobs_.end() && job->second->order.since == 0};
  const data::AskBackupContent::Reply content = co_await parts_.service.call_op(shard, request);
  const meta::ShardMachine* machine = parts_.service.machine(shard);
  if (machine == nullptr) co_return fail(Errc::unavailable, "the shard has moved away");
  co_return wire::encode(CopiedContentReply{content.stored,
                                            meta::count_of(machine->reader(), data::kObjectCounter),
                                            machine->last_hlc(), content.gaps});
}

Task<void> ShardCopier::copy(ShardId shard, JobPtr job) {
  const runtime::Instant end = parts_.env.now() + kCutWithin;
  while (!job->cut.is_set() && parts_.env.now() < end) {
    // Once the moment has passed, any command is later.
    if (meta::hlc_of(parts_.env.wall_now()) > job->order.at)
      (void)co_await parts_.service.call_op(shard, meta::Tick()).result();
    if (!job->cut.is_set()) co_await parts_.env.executor().sleep(100ms);
  }
  if (!job->cut.is_set()) {
    job->outcome = fail(Errc::unavailable, fmt::format("shard {} has lost its leader", shard));
    co_return;
  }
  const auto permit = co_await permits_.acquire(parts_.env.executor());
  job->outcome = co_await write(shard, job).result();
  job->rows = nullptr;  // the store keeps old rows for it
  job->reply.done = job->outcome->has_value();
}

// Moves the newest increments from `parts` to `keys`, so that the next one replaces them. It stops at one
// that is much larger than the rest together: then a row is rewritten only a logarithmic number of times.
Task<void> ShardCopier::take_for_merge(CopyStore objects, ShardId shard, std::vector<CopyPart>* parts,
                                       meta::KeyTexts* keys) {
  IncrementKeys known = increments_[shard];
  for (u64 merged = 0; parts->size() > 1; parts->pop_back()) {
    const CopyPart part = parts->back();
    if (merged != 0 && part.bytes > 2 * merged) break;
    merged += part.bytes;
    if (!known.contains(part.copy)) {  // another leader wrote it
      if (merged > kIncrementKeyBytes) break;
      Result<std::string> read = co_await read_increment_keys(objects, shard, part).result();
      if (!read) break;
      known[part.copy] = std::make_shared<const std::string>(std::move(*read));
    }
    CFS_PROBE(node_increments_merged, "a backup replaces several increments by one");
    if (!CFS_MUTANT(node_merge_drops_rows)) keys->push_back(known.at(part.copy));
  }
}

// If this backup fails, the next one builds on `before` again.
void ShardCopier::remember_keys(ShardId shard, const ShardCopy& before, u64 copy,
                                const std::vector<std::string_view>& keys) {
  std::erase_if(increments_, [this](const auto& each) { return !parts_.service.leads(each.first); });
  IncrementKeys& known = increments_[shard];
  std::erase_if(known, [&](const auto& each) {
    return std::ranges::find(before.parts, each.first, &CopyPart::copy) == before.parts.end();
  });
  std::string text;
  for (const std::string_view key : keys) meta::append_key(text, key);
  known[copy] = std::make_shared<const std::string>(std::move(text));
  std::size_t bytes = 0;
  for (const auto& [number, each] : known) bytes += each->size();
  const unsigned reactors = runtime::reactors_of(parts_.env).count();
  const std::size_t sharers = net::spreads_partitions(reactors) ? std::min(reactors, net::kPartitions) : 1;
  while (bytes > kIncrementKeyBytes / sharers / increments_.size()) {
    bytes -= known.begin()->second->size();
    known.erase(known.begin());
  }
}

// A job whose result the coordinator will never get must end early, or it would delay the next backup. Below
// level 5, that is so after any change of the leader.
Result<void> ShardCopier::check_wanted(ShardId shard, const JobPtr& job) const {
  if (CFS_MUTANT(node_continues_abandoned_backup) && parts_.service.machine(shard) != nullptr) return {};
  const bool is_heard = parts_.service.leads(shard) || resumes_backups(shard);
  if (is_heard && jobs_.contains(shard) && jobs_.at(shard) == job) return {};
  CFS_PROBE(node_backup_abandoned, "a leader stops writing a backup that cannot be finished");
  return fail(Errc::conflict, fmt::format("shard {} has changed its leader", shard));
}

Task<Result<void>> ShardCopier::write_all(ShardId shard, JobPtr job, PartWriter* out) {
  for (std::string last;;) {
    co_await check_wanted(shard, job);
    co_await parts_.service.machine(shard)->warm(meta::reads_by(read_piece_ahead, last));
    const Buffer piece = co_await job->rows->all().next();
    if (piece.empty()) co_return Result<void>();
    last = (co_await meta::rows_in_piece(piece)).back().key;
    co_await out->add(piece);
    co_await parts_.env.executor().sleep(1ms);  // reading takes this thread's time
  }
}

Task<Result<void>> ShardCopier::write_changes(ShardId shard, JobPtr job, std::vector<std::string_view> keys,
                                              PartWriter* out) {
  for (std::size_t done = 0; done < keys.size(); done += kKeysAtOnce) {
    const std::size_t count = std::min(kKeysAtOnce, keys.size() - done);
    const std::span batch = std::span(keys).subspan(done, count);
    co_await check_wanted(shard, job);
    co_await parts_.service.machine(shard)->warm(
        meta::reads_by(read_keys_ahead, std::vector<std::string>(batch.begin(), batch.end())));
    const meta::ChangedRows changed = co_await job->rows->read(batch);
    co_await out->add(wire::encode(changed));
    co_await parts_.env.executor().sleep(1ms);
  }
  co_return Result<void>();
}

Task<Result<void>> ShardCopier::write(ShardId shard, JobPtr job) {
  const std::shared_ptr<objects::ObjectStore> store = parts_.store();
  if (store == nullptr) co_return fail(Errc::unavailable, "there is no object store now");
  co_await check_wanted(shard, job);
  meta::ShardCut& rows = *job->rows;
  job->reply.links = rows.links();
  job->reply.copy = job->order.before;
  std::vector<CopyPart>& parts = job->reply.copy.parts;
  const std::optional<meta::KeyTexts> written = co_await changed_keys(&parts_.env, &rows, job->order.since);
  meta::KeyTexts changed = written.value_or(meta::KeyTexts());
  const bool is_unchanged = std::ranges::all_of(changed, [](const auto& text) { return text->empty(); });
  if (written && !parts.empty() && is_unchanged) {
    CFS_PROBE(node_shard_unchanged, "a copy names what an earlier one has of a shard");
    co_return Result<void>();
  }
  const CopyStore objects(parts_.env, *store, parts_.cluster, parts_.secret);
  if (written && parts.size() >= kPartsMost) co_await take_for_merge(objects, shard, &parts, &changed);
  const bool adds = written && may_add_to(job->reply.copy);
  PartWriter out(objects, shard, job->name());
  if (adds) {
    CFS_PROBE(node_shard_changes_copied, "a copy has only what changed in a shard");
    std::vector<std::string_view> keys = co_await sort_keys(parts_.env, changed);
    remember_keys(shard, job->order.before, job->name(), keys);
    co_await write_changes(shard, job, std::move(keys), &out);
  } else {
    parts.clear();
    increments_.erase(shard);
    co_await write_all(shard, job, &out);
  }
  co_await check_wanted(shard, job);
  co_await out.finish();
  if (CFS_MUTANT(node_copy_forgets_a_part) && parts.size() > 1) parts.pop_back();
  parts.push_back(out.part());
  job->reply.pieces = out.small_pieces();
  co_return Result<void>();
}

}  // namespace claudefs::node

#include "node/log_damage.h"

#include <algorithm>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/mutant.h"
#include "meta/hlc.h"
#include "meta/offline_state.h"
#include "raft/log_recovery.h"
#include "runtime/replace_file.h"
#include "runtime/rounds.h"
#include "store/inspect.h"

namespace claudefs::node {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

// The damage that was accepted in one log, a line for each place. It is in the log's directory.
constexpr const char* kAcceptedFile = "/accepted";
constexpr const char* kCutoffFile = "/cutoff.txt";  // in a report

struct LogDamage {
  raft::LogInspection raft;          // its `damage` is empty if that is accepted, or if peers can repair it
  std::vector<std::string> journal;  // likewise
  bool alone = false;
  bool any() const { return !raft.damage.empty() || !journal.empty(); }
};

std::string loss_reports(const Options& options) { return options.directories.home().path + "/data-loss"; }

bool has_one_member(const cluster::NodeMap& map) {
  return std::ranges::count_if(map.nodes, &cluster::NodeEntry::joined) == 1;
}

Task<Result<std::string>> read_if_present(runtime::Env& env, std::string path) {
  const auto file = co_await env.disk().open(path, runtime::OpenMode::read_only).result();
  if (!file && file.error().code == Errc::not_found) co_return std::string();
  if (!file) co_return fail(file.error());
  Buffer text = Buffer::allocate(co_await (*file)->size());
  const std::size_t length = co_await (*file)->read_at(0, text.mutable_span());
  co_return std::string(text.text().substr(0, length));
}

Task<Result<void>> add_accepted(runtime::Env& env, std::string directory, std::vector<std::string> places) {
  co_await env.disk().make_directory(directory);
  std::string text = co_await read_if_present(env, directory + kAcceptedFile);
  for (const std::string& place : places) text += place + "\n";
  co_return co_await runtime::replace_file(&env.disk(), directory + kAcceptedFile, Buffer::copy_of(text))
      .result();
}

Result<raft::AppliedEnds> applied_ends(const store::Kv& kv, u16 shards) {
  raft::AppliedEnds out;
  for (u16 shard = 0; shard < shards; ++shard) {
    TRY_ASSIGN(out[ShardId{shard}], meta::applied_end(kv, ShardId{shard}));
  }
  return out;
}

Task<Result<std::vector<std::string>>> find_journal_damage(runtime::Env& env, std::string directory) {
  Result<std::vector<std::string>> found = co_await store::inspect_journal(env, directory).result();
  if (!found && found.error().code == Errc::not_found)
    found = std::vector<std::string>{"the directory is missing"};
  const std::string accepted = co_await read_if_present(env, directory + kAcceptedFile);
  if (found) std::erase_if(*found, [&](const std::string& place) { return accepted.contains(place + "\n"); });
  co_return found;
}

Task<Result<LogDamage>> find_log_damage(runtime::Env& env, const Options& options) {
  LogDamage out;
  // With several founders, every shard has had other members from its first entry on.
  if (options.spec.nodes.size() != 1 || options.spec.nodes.front().id != options.self) co_return out;
  const store::DeviceDirectories& directories = options.directories;
  const Options::OpenKv& open = options.open_kv_read_only ? options.open_kv_read_only : options.open_kv;
  const std::unique_ptr<store::Kv> kv = co_await open(env, directories.metadata());
  const std::shared_ptr<cluster::NodeList> nodes = co_await cluster::NodeList::open(*kv, options.spec);
  if (nodes->map().founders().size() != 1) co_return out;
  const raft::AppliedEnds applied = co_await applied_ends(*kv, options.spec.shards);
  out.raft = co_await raft::inspect_log(env, directories.raft(), applied, options.keys.cipher);
  out.alone = has_one_member(nodes->map()) && !out.raft.has_peers;
  if (!out.alone) {
    const std::string accepted = co_await read_if_present(env, directories.raft() + kAcceptedFile);
    const bool is_accepted = accepted.contains(out.raft.damage + "\n");
    if (is_accepted || !out.raft.has_unreplicated || !out.raft.has_holes) out.raft.damage.clear();
    co_return out;
  }
  if (out.raft.state_is_behind)
    co_return fail(
        Errc::corrupt,
        fmt::format("the metadata store {} is missing or older than the Raft log, and no other node has a "
                    "copy. Nothing was changed. Put it back, or restore the cluster from its backup",
                    directories.metadata()));
  if (nodes->map().epoch != 0) out.journal = co_await find_journal_damage(env, directories.journal());
  co_return out;
}

std::string describe_damage(const LogDamage& damage, const store::DeviceDirectories& directories) {
  std::vector<std::string> parts;
  if (!damage.raft.damage.empty())
    parts.push_back(fmt::format("the Raft log {} is damaged ({})", directories.raft(), damage.raft.damage));
  if (!damage.journal.empty())
    parts.push_back(
        fmt::format("the journal {} is damaged ({})", directories.journal(), damage.journal.front()));
  return fmt::format("{}", fmt::join(parts, ", and "));
}

// All shards share the log, so the newest surviving change of any shard marks the cutoff.
Task<Result<void>> record_cutoff(runtime::Env& env, const Options& options, std::string report) {
  const std::unique_ptr<store::Kv> kv = co_await options.open_kv(env, options.directories.metadata());
  meta::Hlc newest{};
  for (u16 shard = 0; shard < options.spec.shards; ++shard) {
    const meta::Hlc last = co_await meta::last_change(*kv, ShardId{shard});
    newest = std::max(newest, last);
  }
  const std::string text =
      newest == meta::Hlc{}
          ? "All changes are lost.\n"
          : fmt::format("Changes after {:%F %T} UTC may be lost.\n",
                        fmt::gmtime(static_cast<std::time_t>(meta::time_of(newest).seconds)));
  co_return co_await runtime::replace_file(&env.disk(), report + kCutoffFile, Buffer::copy_of(text)).result();
}

// Applies the entries that precede the damage. Later ones may depend on lost changes of any shard.
Task<Result<raft::AppliedEnds>> apply_intact_entries(runtime::Env& env, const Options& options,
                                                     const raft::LogInspection& log) {
  const std::unique_ptr<store::Kv> kv = co_await options.open_kv(env, options.directories.metadata());
  meta::OperationTable table;
  register_operations(table);
  for (const auto& [shard, entries] : log.unapplied) {
    const auto machine = co_await meta::ShardMachine::open(*kv, table, shard, options.spec.shards);
    if (const std::optional<raft::UnknownEntry> unknown = machine->first_unknown(entries))
      co_return fail(Errc::wrong_version,
                     fmt::format("the Raft log has {}: use the release that wrote it", unknown->name));
    if (!entries.empty()) (void)machine->apply(entries);
  }
  for (u16 shard = 0; shard < options.spec.shards; ++shard) co_await meta::skip_lost_ids(*kv, ShardId{shard});
  co_await kv->flush();
  co_return applied_ends(*kv, options.spec.shards);
}

Task<Result<void>> replace_raft_log(runtime::Env& env, const Options& options, const raft::LogInspection& log,
                                    std::string keep_in) {
  const raft::AppliedEnds applied = co_await apply_intact_entries(env, options, log);
  co_await record_cutoff(env, options, keep_in);
  const std::string directory = options.directories.raft();
  co_await env.disk().make_directory(directory);
  const std::vector<std::string> names = co_await env.disk().list(directory);
  for (const std::string& name : names)
    co_await env.disk().rename(fmt::format("{}/{}", directory, name), fmt::format("{}/{}", keep_in, name));
  co_await env.disk().sync_directory(keep_in);
  co_await env.disk().sync_directory(directory);
  co_return co_await raft::create_log(env, directory, options.self, applied, log.highest_term).result();
}

}  // namespace

Task<Result<void>> check_logs(runtime::Env& env, const Options& options) {
  const LogDamage damage = co_await find_log_damage(env, options);
  if (!damage.any() || CFS_MUTANT(node_hides_log_damage)) co_return Result<void>();
  co_return fail(Errc::corrupt,
                 fmt::format("{}, and no other node has a copy. Nothing was changed. After a disk error, "
                             "mount its file system again first. Otherwise restore the cluster from its "
                             "backup; or, to give up the lost changes, copy this node's directories "
                             "and run `claudefs server --accept-data-loss` once with the same options",
                             describe_damage(damage, options.directories)));
}

Task<Result<std::string>> accept_data_loss(runtime::Env& env, const Options& options) {
  NodeKeys keys(env, options.directories, options.spec.secret, options.keys);
  co_await keys.unlock();
  const LogDamage damage = co_await find_log_damage(env, options);
  if (!damage.any())
    co_return fail(Errc::not_configured,
                   "there is no loss to accept: this node's logs are intact, or other nodes can repair them. "
                   "Start the server without --accept-data-loss");
  co_await keys.repair();
  // The report comes first, so that the alert is raised even if this is interrupted.
  const std::string report = fmt::format("{}/{}", loss_reports(options), env.wall_now().ns);
  co_await env.disk().make_directory(report);
  co_await runtime::replace_file(&env.disk(), report + "/report.txt",
                                 Buffer::copy_of(describe_damage(damage, options.directories) + "\n"));
  if (!damage.journal.empty()) co_await add_accepted(env, options.directories.journal(), damage.journal);
  if (!damage.alone)  // Raft itself must recover, because other nodes rely on some of the groups
    co_await add_accepted(env, options.directories.raft(), std::vector(1, damage.raft.damage));
  else if (!damage.raft.damage.empty())
    co_await replace_raft_log(env, options, damage.raft, report);
  co_return report;
}

Task<std::string> describe_cutoff(runtime::Env& env, std::string report) {
  const std::string text = (co_await read_if_present(env, report + kCutoffFile).result()).value_or("");
  co_return text.substr(0, text.find('\n'));
}

Task<void> alert_of_data_loss(Node& node) {
  const std::string reports = loss_reports(node.options());
  const auto text = std::make_shared<std::string>();
  node.service().add_alert_source([text](std::vector<cluster::Alert>& alerts) {
    if (!text->empty()) alerts.push_back({"data_loss", *text});
  });
  for (;; co_await node.env().executor().sleep(1s)) {
    auto names = co_await node.env().disk().list(reports).result();
    if (!names && names.error().code != Errc::not_found) continue;
    if (!names || names->empty()) break;
    std::ranges::sort(*names);
    std::string cutoff;  // the report of an interrupted command has none
    for (const std::string& name : *names)
      if (cutoff.empty()) cutoff = co_await describe_cutoff(node.env(), reports + "/" + name);
    *text = fmt::format(
        "node {} has lost acknowledged changes to a damaged log: recent files may be missing or have older "
        "content, and `claudefs fsck --repair` names only unreadable ones. {}Restore the files, then remove "
        "{} on that node",
        node.options().self, cutoff.empty() ? "" : cutoff + " ", reports);
  }
  text->clear();
}

Task<void> checkpoint_new_log_files(Node& node, std::shared_ptr<const cluster::NodeList> nodes) {
  for (u32 seen = 0, covered = 0; has_one_member(nodes->map());) {
    co_await runtime::sleep_until_round(node.env().executor(), 500ms);
    // One round later, the first entries of the file have been applied.
    if (covered != seen && co_await node.partitions().checkpoint().result()) covered = seen;
    const std::vector<store::LogFileInfo> files = node.raft().log_files();
    if (!files.empty()) seen = files.back().number;
  }
}

}  // namespace claudefs::node

#include "manage/reports/trash_report.h"

#include <nlohmann/json.hpp>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "manage/reports/text.h"
#include "meta/hlc.h"
#include "meta/s3_state.h"

namespace claudefs::manage {
namespace {

bool is_at_or_below(const std::string& path, const std::string& top) {
  return top == "/" || path == top || path.starts_with(top + "/");
}
bool belongs_to_s3_gateway(const std::string& path) {
  return (path + "/").contains(fmt::format("/{}/", meta::kS3StateDirectory));
}
i64 seconds_of(meta::Hlc removed) { return meta::time_of(removed).seconds; }

nlohmann::json to_json(const client::Trashed& entry) {
  return {{"path", entry.path},
          {"path_known", entry.path_known},
          {"id", fmt::format("{:x}", entry.inode)},
          {"directory", entry.is_directory()},
          {"bytes", entry.is_directory() ? 0 : entry.attributes.size},
          {"uid", entry.attributes.uid},
          {"gid", entry.attributes.gid},
          {"mode", entry.attributes.mode},
          {"removed", seconds_of(entry.removed)}};
}

std::string list_of(const client::Trash& trash, const TrashQuestion& question) {
  nlohmann::json all = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows = {{"removed (UTC)", "size", "owner", "id", "path"}};
  for (const client::Trashed& entry : trash.entries()) {
    if (!is_at_or_below(entry.path, question.path)) continue;
    if (belongs_to_s3_gateway(entry.path) && !belongs_to_s3_gateway(question.path)) continue;
    if (question.json) {
      all.push_back(to_json(entry));
      continue;
    }
    rows.push_back({fmt::format("{:%F %T}", fmt::gmtime(static_cast<std::time_t>(seconds_of(entry.removed)))),
                    entry.is_directory() ? "-" : format_size(entry.attributes.size),
                    std::to_string(entry.attributes.uid), fmt::format("{:x}", entry.inode),
                    entry.path + (entry.is_directory() ? "/" : "")});
  }
  const auto replace = nlohmann::json::error_handler_t::replace;  // a name need not be valid UTF-8
  if (question.json) return all.dump(2, ' ', false, replace) + "\n";
  return rows.size() == 1 ? "nothing\n" : format_table(rows);
}

}  // namespace

runtime::Task<Result<TrashAnswer>> answer_trash(client::FileSystem& files, cluster::Router& router,
                                                client::Caller caller, TrashQuestion question) {
  client::Trash trash(files, router, std::move(caller));
  co_await trash.load();
  if (!question.restore) co_return TrashAnswer{list_of(trash, question), {}};
  client::Restored done = co_await trash.restore(question.path, question.id, question.recursive, question.to);
  co_return TrashAnswer{fmt::format("restored {} files and {} directories\n", done.files, done.directories),
                        std::move(done.failures)};
}

runtime::Task<Result<TrashAnswer>> empty_trash(runtime::Env& env, client::FileSystem& files,
                                               cluster::Router& router, client::Caller caller,
                                               u64 older_than_ms) {
  // To empty everything, use the largest time stamp, because the shards' clocks may be ahead of ours.
  const meta::Hlc before =
      older_than_ms == 0 ? meta::Hlc{~u64{0}} : meta::hlc_before(meta::hlc_of(env.wall_now()), older_than_ms);
  client::Trash trash(files, router, std::move(caller));
  const meta::EmptyTrashReply done = co_await trash.empty(before);
  co_return TrashAnswer{
      fmt::format("emptied {} files, {} in volume '{}'; their space is free within a minute\n", done.files,
                  format_size(done.bytes), files.volume().name),
      {}};
}

}  // namespace claudefs::manage

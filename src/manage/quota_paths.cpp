#include "manage/quota_paths.h"

#include "client/directory_paths.h"

namespace claudefs::manage {
namespace {

Reply find_quota_paths(const std::vector<Json*>* rows, Context* context, Call) {
  client::DirectoryPaths paths(*context->files);
  for (Json* const row : *rows) {
    const Json& id = (*row)["id"];  // text in the REST API
    const InodeId directory{id.is_string() ? std::stoull(id.get<std::string>()) : id.get<u64>()};
    const Result<std::string> path = co_await paths.path_of(directory).result();
    if (!path && is_retryable(path.error().code)) co_return fail(path.error());
    (*row)["path"] = path.value_or("");
  }
  co_return Json();
}

}  // namespace

runtime::Task<Result<void>> add_quota_paths(Context* context, Json* rows) {
  std::map<std::string, std::vector<Json*>> by_volume;
  for (Json& row : *rows)
    if (row["kind"] == "directory") by_volume[row["volume_name"]].push_back(&row);
  for (const auto& [volume, of_volume] : by_volume) {
    const Work work = std::bind_front(find_quota_paths, &of_volume);
    const Result<Json> found = co_await in_session(context, volume, work, Call()).result();
    if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  }
  co_return Result<void>();
}

}  // namespace claudefs::manage

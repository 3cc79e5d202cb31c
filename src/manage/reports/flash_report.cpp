#include "manage/reports/flash_report.h"

#include <algorithm>

#include "runtime/scope.h"

namespace claudefs::manage {
namespace {

using runtime::Task;

Task<Result<client::FileResidence>> look(client::FileSystem* files, client::Caller caller, std::string path,
                                         bool warm) {
  const client::Inode inode = co_await files->resolve(std::move(path), std::move(caller));
  co_return co_await files->residence(inode.id, warm).result();
}

// What a mount has just made, the servers may not know yet.
bool is_new(const Result<client::FileResidence>& found) {
  return !found && (found.error().code == Errc::not_found || found.error().code == Errc::stale);
}

FlashAnswer::File told(const Result<client::FileResidence>& found) {
  if (!found) return {found.error().code, found.error().text};
  return {Errc::ok, "", found->on_flash, found->only_stored, found->pinned, found->flash_is_full};
}

}  // namespace

Task<FlashAnswer> answer_flash(runtime::Env& env, client::FileSystem& files, client::Caller caller,
                               FlashQuestion question) {
  std::vector<Task<Result<client::FileResidence>>> looks;
  for (const std::string& path : question.paths) looks.push_back(look(&files, caller, path, question.warm));
  std::vector<Result<client::FileResidence>> found =
      co_await runtime::join_all(env.executor(), std::move(looks));
  if (std::ranges::any_of(found, is_new)) (void)co_await files.flush_all().result();
  FlashAnswer out;
  for (std::size_t i = 0; i < found.size(); ++i) {
    if (is_new(found[i])) found[i] = co_await look(&files, caller, question.paths[i], question.warm).result();
    out.files.push_back(told(found[i]));
  }
  co_return out;
}

}  // namespace claudefs::manage

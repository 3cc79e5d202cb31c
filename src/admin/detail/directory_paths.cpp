#include "admin/directory_paths.h"

namespace claudefs::admin {
using runtime::Task;
namespace {

struct DirectoryHandle {
  client::FileSystem& files;
  client::HandleId id;
  ~DirectoryHandle() { files.release_directory(id); }
};

}  // namespace

Task<Result<InodeId>> DirectoryPaths::parent_of(InodeId directory) {
  const client::HandleId id = co_await files_.open_directory(directory, {}, true);
  const DirectoryHandle handle{files_, id};
  co_return (co_await files_.read_directory(id, 0, false)).parent;
}

Task<Result<void>> DirectoryPaths::read_names(InodeId directory) {
  const client::HandleId id = co_await files_.open_directory(directory, {}, true);
  const DirectoryHandle handle{files_, id};
  for (u64 cookie = 0;;) {
    const client::DirectoryPage page = co_await files_.read_directory(id, cookie, false);
    if (page.entries.empty()) co_return Result<void>();
    for (const client::DirectoryEntry& entry : page.entries)
      if (entry.type == client::FileType::directory) names_[entry.inode] = entry.name;
    cookie = page.entries.back().cookie;
  }
}

Task<Result<std::string>> DirectoryPaths::path_of(InodeId directory) {
  std::string path;
  std::set<InodeId> visited;  // renames during the walk could lead it in a circle
  while (directory != files_.volume().root) {
    const InodeId parent = co_await parent_of(directory);
    if (listed_.insert(parent).second) co_await read_names(parent);
    const auto name = names_.find(directory);
    if (name == names_.end() || !visited.insert(directory).second)
      co_return fail(Errc::not_found, "the directory was moved or removed");
    path.insert(0, "/" + name->second);
    directory = parent;
  }
  co_return path.empty() ? "/" : path;
}

}  // namespace claudefs::admin

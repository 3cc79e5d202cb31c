#include "client/directory_paths.h"

namespace claudefs::client {
using runtime::Task;
namespace {

struct ListedDirectory {
  FileSystem& files;
  HandleId id;
  ~ListedDirectory() { files.release_directory(id); }
};

}  // namespace

Task<Result<void>> DirectoryPaths::read_names(InodeId directory) {
  const HandleId id = co_await files_.open_directory(directory, {}, true);
  const ListedDirectory handle{files_, id};
  for (u64 cookie = 0;;) {
    const DirectoryPage page = co_await files_.read_directory(id, cookie, false);
    if (page.entries.empty()) co_return Result<void>();
    for (const DirectoryEntry& entry : page.entries)
      if (entry.type == FileType::directory) entries_[entry.inode] = {directory, entry.name};
    cookie = page.entries.back().cookie;
  }
}

Task<Result<std::string>> DirectoryPaths::path_of(InodeId directory) {
  std::string path;
  std::set<InodeId> visited;  // renames during the walk could lead it in a circle
  while (directory != files_.volume().root) {
    if (!entries_.contains(directory)) {
      const InodeId parent = (co_await files_.get_exact_attributes(directory)).parent;
      if (parent != InodeId{} && listed_.insert(parent).second) co_await read_names(parent);
    }
    const auto entry = entries_.find(directory);
    if (entry == entries_.end() || !visited.insert(directory).second)
      co_return fail(Errc::not_found, "the directory was moved or removed");
    path.insert(0, "/" + entry->second.name);
    directory = entry->second.parent;
  }
  co_return path.empty() ? "/" : path;
}

}  // namespace claudefs::client

#include "manage/local/file_walk.h"

#include <fts.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include <fmt/format.h>

namespace claudefs::manage {

Result<void> walk_files(const std::vector<std::string>& paths,
                        const std::function<Result<void>(const WalkedFile&)>& visit,
                        const std::function<void(const Error&)>& trouble) {
  std::vector<char*> names;
  for (const std::string& path : paths) names.push_back(const_cast<char*>(path.c_str()));
  names.push_back(nullptr);
  const std::unique_ptr<FTS, int (*)(FTS*)> tree(
      ::fts_open(names.data(), FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, nullptr), ::fts_close);
  if (!tree) return fail_errno(errno, "go through the files");
  for (errno = 0; const FTSENT* entry = ::fts_read(tree.get()); errno = 0) {
    if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS)
      trouble(Error{errc_of_errno(entry->fts_errno),
                    fmt::format("{}: {}", entry->fts_path, std::strerror(entry->fts_errno))});
    const bool is_new = entry->fts_info == FTS_D || entry->fts_info == FTS_F;
    if (is_new) TRY(visit({entry->fts_path, *entry->fts_statp}));
  }
  if (errno != 0) return fail_errno(errno, "go through the files");
  return {};
}

}  // namespace claudefs::manage

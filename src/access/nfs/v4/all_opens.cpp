#include "access/nfs/v4/all_opens.h"

#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {

void AllOpens::add(const File& file, Mode mode) {
  ++states_;
  OfFile& of = files_[file];
  ++of.opens;
  const Counts more = counts_of(mode);
  for (std::size_t i = 0; i < more.size(); ++i) of.counts[i] += more[i];
}

void AllOpens::remove(const File& file, Mode mode) {
  const auto at = files_.find(file);
  CFS_CHECK(at != files_.end());
  --states_;
  const Counts less = counts_of(mode);
  for (std::size_t i = 0; i < less.size(); ++i) at->second.counts[i] -= less[i];
  if (--at->second.opens == 0) files_.erase(at);
}

bool AllOpens::is_in_the_way(const File& file, Mode wanted, Mode own) const {
  const auto at = files_.find(file);
  if (at == files_.end() || CFS_MUTANT(nfs_open_denied_to_nobody)) return false;
  Counts others = at->second.counts;
  const Counts mine = counts_of(own), asked = counts_of(wanted);
  for (std::size_t i = 0; i < others.size(); ++i) others[i] -= mine[i];
  const auto both = [&](std::size_t ours, std::size_t theirs) {
    return asked[ours] != 0 && others[theirs] != 0;
  };
  return both(0, 2) || both(1, 3) || both(2, 0) || both(3, 1);
}

}  // namespace claudefs::access::nfs::v4

#include "meta/service/refused_mount.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "meta/detail/volumes.h"
#include "meta/rights.h"

namespace claudefs::meta {

std::string explain_refused_mount(const net::Subject& from, const cluster::ShardRequest& request,
                                  const ShardMachine* first_shard) {
  if (request.kind != OpenSession::kKind || first_shard == nullptr) return {};
  const Result<OpenSession> op = wire::decode<OpenSession>(request.body);
  const Result<Rights> rights = parse_rights(from.rights);
  if (!op || !rights || op->volume == VolumeId{} || rights->may_mount(op->volume)) return {};
  std::vector<std::string> allowed;
  for (const VolumeId id : rights->volumes)
    if (const std::optional<Volume> volume = load_volume(first_shard->reader(), id))
      allowed.push_back(volume->name);
  if (allowed.empty()) return ", and its own volumes have been deleted";
  // The client must not learn the names of other volumes by trying ids.
  return fmt::format("{}, only '{}': mount HOST:PORT/{}", op->volume == kDefaultVolume ? " ('default')" : "",
                     fmt::join(allowed, "', '"), allowed.front());
}

}  // namespace claudefs::meta

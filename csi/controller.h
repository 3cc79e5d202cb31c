// The Controller service. It keeps no state: a volume's name records the request that made it.
#pragma once

#include "gateway.h"

namespace claudefs::csi {

class Controller {
 public:
  Controller(fs::path account, bool attaches) : gateway_(std::move(account)), attaches_(attaches) {}
  bool attaches() const { return attaches_; }

  // volumes.cpp
  api::CreateVolumeResponse create(const api::CreateVolumeRequest& request, Deadline deadline);
  api::Empty erase(const api::DeleteVolumeRequest& request, Deadline deadline);
  api::ExpandResponse expand(const api::ExpandRequest& request, Deadline deadline);
  api::ValidateResponse validate(const api::ValidateRequest& request, Deadline deadline);
  api::VolumeEntry get(const api::GetVolumeRequest& request, Deadline deadline);
  api::ListVolumesResponse list(const api::ListVolumesRequest& request, Deadline deadline);
  // attachments.cpp
  api::AttachResponse attach(const api::AttachRequest& request, Deadline deadline);
  api::Empty detach(const api::DetachRequest& request, Deadline deadline);
  // snapshots.cpp
  api::SnapshotEntry create_snapshot(const api::CreateSnapshotRequest& request, Deadline deadline);
  api::Empty erase_snapshot(const api::DeleteSnapshotRequest& request, Deadline deadline);
  api::ListSnapshotsResponse list_snapshots(const api::ListSnapshotsRequest& request, Deadline deadline);

 private:
  Gateway gateway_;
  const bool attaches_;
  Locks locks_;
};

// Volumes and snapshots are the gateway's descriptions. These return null for one that does not exist.
Json find_volume(Gateway::Session& session, const std::string& volume_id);
Json find_snapshot(Gateway::Session& session, const std::string& snapshot_id);
// Errors: NOT_FOUND; INVALID_ARGUMENT if the ID is empty, or names a directory and `whole` is set.
Json existing_volume(Gateway::Session& session, const std::string& volume_id, bool whole);
// Waits a little for the volume's clones, which keep it and their snapshots until they are flattened.
void wait_for_clones(Gateway::Session& session, const std::string& volume_name, Deadline deadline);
inline std::string route_of(const Json& volume) { return "/volumes/" + volume.at("name").get<std::string>(); }
// The same for a volume's ID and for the requests that create it.
inline std::string lock_name(const std::string& volume_id) {
  return volume_id.substr(0, volume_id.find_first_of(".:/"));
}

// Moves the requested page of `all` into `response`. A token is an offset.
template <class Request, class Entry, class Response>
void fill_page(const Request& request, std::vector<Entry> all, Response& response) {
  require(request.max_entries() >= 0, "max_entries is negative");
  std::uint64_t at =
      request.starting_token().empty() ? 0 : parse_count(request.starting_token()).value_or(UINT64_MAX);
  require(at <= all.size(), "the starting token is invalid: list from the start", Code::ABORTED);
  for (; at < all.size() && (request.max_entries() == 0 || response.entries_size() < request.max_entries());
       ++at)
    *response.add_entries() = std::move(all[at]);
  if (at < all.size()) response.set_next_token(std::to_string(at));
}

}  // namespace claudefs::csi

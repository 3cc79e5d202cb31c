#include "controller.h"
#include "sealing.h"

namespace claudefs::csi {
namespace {

constexpr std::int64_t kDefaultCapacity = std::int64_t{1} << 30;
const std::set<std::string> kQosKeys = {"max-read",  "max-write", "max-ops", "min-read",
                                        "min-write", "min-ops",   "weight",  "p99-us"};

struct VolumeClass {
  Json policies = Json::object(), qos = Json::object();
  bool is_cache = false;
};

// The gateway checks the policies.
VolumeClass parse_class(const TextMap& parameters) {
  VolumeClass out;
  for (const auto& [key, value] : parameters) {
    if (key.starts_with("csi.storage.k8s.io/")) continue;
    require(key != "name", "'name' is no parameter: to use an existing volume, write a PersistentVolume");
    if (key == "cache") {
      require(value == "on", "write cache: \"on\"; the claim gives the size");
      out.is_cache = true;
    } else if (kQosKeys.contains(key)) {
      std::string field = key;
      std::ranges::replace(field, '-', '_');
      out.qos[field] = parse_quantity(key, value);
    } else {
      out.policies[key] = value;
    }
  }
  return out;
}

std::int64_t capacity_for(const api::CapacityRange& range) {
  const std::int64_t least = range.required_bytes(), most = range.limit_bytes();
  require(least >= 0 && most >= 0 && (most == 0 || least <= most), "the capacity range is empty");
  return least != 0 ? least : std::min(kDefaultCapacity, most != 0 ? most : kDefaultCapacity);
}

// 0: no limit.
std::int64_t capacity_of(const Json& volume) {
  if (volume.contains("cache")) return parse_quantity("cache", volume["cache"].get<std::string>());
  return volume.value("limit_bytes", std::int64_t{0});
}

// A cache gets no quota, which would refuse writes before it evicts.
void set_capacity(Gateway::Session& session, const Json& volume, std::int64_t bytes) {
  if (volume.contains("cache"))
    session.call("PATCH", route_of(volume), {{"cache", std::to_string(bytes)}});
  else
    session.call("PATCH", route_of(volume) + "/quota", {{"kind", "volume"}, {"limit_bytes", bytes}});
}

std::string id_of(const Json& volume) {
  return volume.at("name").get<std::string>() + ":" + volume.at("id").dump();
}

std::vector<Json> volumes_beginning(Gateway::Session& session, const std::string& prefix) {
  std::vector<Json> all = session.list("/volumes?q=" + prefix);
  std::erase_if(all, [&prefix](const Json& volume) {
    return volume.at("state") != "active" || !volume.at("name").get<std::string>().starts_with(prefix);
  });
  return all;
}

Json clone(Gateway::Session& session, const api::ContentSource& source, const std::string& name,
           const VolumeClass& wanted, std::int64_t capacity) {
  Json body = {{"name", name}};
  std::string volume_id = source.volume().id();
  if (source.has_snapshot()) {
    const Json snapshot = find_snapshot(session, source.snapshot().id());
    require(!snapshot.is_null(), "the source snapshot does not exist", Code::NOT_FOUND);
    body["snapshot"] = snapshot.at("name");
    volume_id = source.snapshot().id().substr(0, source.snapshot().id().find('@'));
  }
  const Json from = existing_volume(session, volume_id, true);
  require(!wanted.is_cache && !from.contains("cache"),
          "a cache volume can be neither a clone nor its source");
  for (const char* fixed : {"tenant", "dedupe"})
    require(!wanted.policies.contains(fixed) || wanted.policies[fixed] == from.value(fixed, ""),
            std::string("a clone has its source's '") + fixed + "': use a class with the same");
  require(source.has_snapshot() || from.at("bytes") <= capacity,
          "the source has more data than the claim asks for", Code::OUT_OF_RANGE);
  return session.call("POST", route_of(from) + "/clones", body);
}

// A snapshot has no recorded size. If its volume may be larger than the claim, the flattened clone tells.
void check_restored_size(Gateway::Session& session, const std::string& snapshot_id, const Json& volume,
                         std::int64_t capacity, Deadline deadline) {
  if (const Json from = find_volume(session, snapshot_id.substr(0, snapshot_id.find('@'))); !from.is_null()) {
    if (capacity_of(from) != 0 && capacity_of(from) <= capacity) return;
    wait_for_clones(session, from.at("name"), deadline);
    const Json snapshot = find_snapshot(session, snapshot_id);
    require(snapshot.is_null() || snapshot.at("clones") == 0,
            "the claim is smaller than the snapshot's volume, so it waits until the clone is flattened",
            Code::UNAVAILABLE);
  }
  require(existing_volume(session, id_of(volume), true).at("bytes") <= capacity,
          "the snapshot has more data than the claim asks for; delete the volume " +
              volume.at("name").dump() + " if it remains",
          Code::OUT_OF_RANGE);
}

// A clone starts with its source's caps, which a tenant cannot raise.
void set_qos(Gateway::Session& session, const Json& volume, const Json& rule, bool is_clone) {
  Json rest = rule;
  for (const char* cap : {"max_read", "max_write", "max_ops"}) {
    if (!is_clone || session.tenant().empty() || rest.erase(cap) == 0) continue;
    try {
      session.call("PATCH", route_of(volume) + "/qos", {{cap, rule.at(cap)}});
    } catch (const Failure& failure) {
      if (failure.code != Code::PERMISSION_DENIED) throw;
      log_line(id_of(volume) + " keeps its source's lower " + cap);
    }
  }
  if (!rest.empty()) session.call("PATCH", route_of(volume) + "/qos", rest);
}

// The quota comes last, so a volume that has one is complete.
void finish_volume(Gateway::Session& session, const Json& volume, VolumeClass wanted, bool is_clone,
                   std::int64_t capacity) {
  wanted.policies.erase("tenant");
  wanted.policies.erase("dedupe");
  if (is_clone && !wanted.policies.empty()) session.call("PATCH", route_of(volume), wanted.policies);
  set_qos(session, volume, wanted.qos, is_clone);
  if (!wanted.is_cache) set_capacity(session, volume, capacity);
}

// Deleting the recovery point of a pair would not free the volume, and may discard a lost site's last image.
std::string why_snapshot_blocks(const std::string& name) {
  if (!name.starts_with("recovery-"))
    return "the volume stays until its snapshot \"" + name + "\" is deleted";
  return "the volume has the recovery point \"" + name +
         "\" of another site: run `claudefs site unpair` if it is still paired, and then delete that "
         "snapshot";
}

api::VolumeEntry entry_of(const Json& volume) {
  api::VolumeEntry entry;
  const std::int64_t capacity = capacity_of(volume);
  entry.mutable_volume()->set_volume_id(id_of(volume));
  entry.mutable_volume()->set_capacity_bytes(capacity);
  const bool is_full = capacity != 0 && !volume.contains("cache") && volume.at("bytes") >= capacity;
  api::Condition& condition = *entry.mutable_status()->mutable_volume_condition();
  condition.set_abnormal(is_full);
  condition.set_message(is_full ? "the volume is full: expand the claim, or delete files"
                                : "the volume has space");
  return entry;
}

}  // namespace

Json find_volume(Gateway::Session& session, const std::string& volume_id) {
  const std::optional<Handle> handle = Handle::parse(volume_id);
  if (!handle) return nullptr;
  for (Json& volume : volumes_beginning(session, handle->name))
    if (volume.at("name") == handle->name && (!handle->id || volume.at("id") == *handle->id)) return volume;
  return nullptr;
}

Json existing_volume(Gateway::Session& session, const std::string& volume_id, bool whole) {
  require(!volume_id.empty(), "the volume ID is missing");
  Json volume = find_volume(session, volume_id);
  require(!volume.is_null(), "this account has no volume '" + volume_id + "'; write NAME[:ID][/DIRECTORY]",
          Code::NOT_FOUND);
  require(!whole || volume_id.find('/') == volume_id.npos, "this needs a whole volume, not a directory");
  return volume;
}

api::CreateVolumeResponse Controller::create(const api::CreateVolumeRequest& request, Deadline deadline) {
  require(!request.name().empty(), "the name is missing");
  require(!request.volume_capabilities().empty(), "the volume capabilities are missing");
  for (const api::VolumeCapability& capability : request.volume_capabilities()) check_capability(capability);
  const auto has_mode = [&](auto mode) {
    return std::ranges::any_of(request.volume_capabilities(),
                               [&](const auto& each) { return each.access_mode().mode() == mode; });
  };
  using Modes = api::VolumeCapability;
  require(!attaches_ || !has_mode(Modes::MULTI_NODE_READER_ONLY) ||
              has_mode(Modes::MULTI_NODE_MULTI_WRITER) ||
              !(has_mode(Modes::SINGLE_NODE_WRITER) || has_mode(Modes::SINGLE_NODE_MULTI_WRITER)),
          "Kubernetes cannot attach a claim with both ReadOnlyMany and ReadWriteOnce: use ReadWriteMany");
  const VolumeClass wanted = parse_class(request.parameters());
  const api::ContentSource& source = request.volume_content_source();
  const bool is_clone = source.has_snapshot() || source.has_volume();
  std::int64_t capacity = capacity_for(request.capacity_range());
  const Json recorded = Json::array(
      {wanted.policies, wanted.qos, wanted.is_cache, source.snapshot().id(), source.volume().id()});
  const std::string prefix = own_name(request.name()) + ".", name = prefix + digest(recorded.dump(), 8);

  const Locks::Held held(locks_, lock_name(name), deadline);
  Gateway::Session session(gateway_, request.secrets(), deadline);
  const std::string tenant = session.tenant();
  require(tenant.empty() || wanted.policies.value("tenant", tenant) == tenant,
          "the account belongs to the tenant '" + tenant + "': name the other tenant's Secret in the class",
          Code::PERMISSION_DENIED);
  const std::vector<Json> earlier = volumes_beginning(session, prefix);
  Json volume;
  if (!earlier.empty()) {
    volume = earlier.front();
    require(volume.at("name") == name, "the volume exists with other parameters or another source",
            Code::ALREADY_EXISTS);
  } else if (is_clone) {
    volume = clone(session, source, name, wanted, capacity);
  } else {
    Json body = wanted.policies;
    body["name"] = name;
    if (!tenant.empty()) body.erase("tenant");
    if (wanted.is_cache) body["cache"] = std::to_string(capacity);
    volume = session.call("POST", "/volumes", body);
  }
  if (const std::int64_t present = capacity_of(volume); present != 0) {
    const std::int64_t most = request.capacity_range().limit_bytes();
    require(present >= request.capacity_range().required_bytes() && (most == 0 || present <= most),
            "the volume exists with another capacity", Code::ALREADY_EXISTS);
    capacity = present;
  }
  try {
    if (volume.value("limit_bytes", std::int64_t{0}) == 0) {
      if (source.has_snapshot())
        check_restored_size(session, source.snapshot().id(), volume, capacity, deadline);
      finish_volume(session, volume, wanted, is_clone, capacity);
    }
  } catch (const Failure& failure) {
    // After a final error, Kubernetes never deletes the volume. Nobody knows the ID of one that is new.
    const bool is_final = failure.code != Code::UNAVAILABLE && failure.code != Code::DEADLINE_EXCEEDED;
    if (is_final && earlier.empty()) session.call("DELETE", route_of(volume) + "?purge=true");
    throw;
  }
  api::CreateVolumeResponse response;
  response.mutable_volume()->set_volume_id(id_of(volume));
  response.mutable_volume()->set_capacity_bytes(capacity);
  if (is_clone) *response.mutable_volume()->mutable_content_source() = source;
  return response;
}

api::Empty Controller::erase(const api::DeleteVolumeRequest& request, Deadline deadline) {
  const std::string& id = request.volume_id();
  require(!id.empty(), "the volume ID is missing");
  const Locks::Held held(locks_, lock_name(id), deadline);
  Gateway::Session session(gateway_, request.secrets(), deadline);
  if (const std::optional<Handle> handle = Handle::parse(id))
    wait_for_clones(session, handle->name, deadline);
  const Json volume = find_volume(session, id);
  if (volume.is_null()) return {};
  require(id.starts_with(kOwnPrefix) && id == id_of(volume),
          "the driver deletes only volumes that it has made: use `claudefs volume delete`",
          Code::FAILED_PRECONDITION);
  for (const Json& snapshot : session.list("/snapshots?volume=" + volume.at("name").get<std::string>()))
    require(snapshot.contains("schedule") || snapshot.at("temporary") == true ||
                snapshot.at("state") == "deleting",
            why_snapshot_blocks(snapshot.at("name")), Code::FAILED_PRECONDITION);
  try {
    session.call("DELETE", route_of(volume) + "?purge=true");
  } catch (const Failure& failure) {  // the servers refuse for retention, holds, pairs and unflattened clones
    throw Failure(failure.code == Code::PERMISSION_DENIED ? Code::FAILED_PRECONDITION : failure.code,
                  failure.what());
  }
  return {};
}

api::ExpandResponse Controller::expand(const api::ExpandRequest& request, Deadline deadline) {
  const api::CapacityRange& range = request.capacity_range();
  require(range.required_bytes() != 0 || range.limit_bytes() != 0, "the capacity range is missing");
  const std::int64_t wanted = capacity_for(range);
  const Locks::Held held(locks_, lock_name(request.volume_id()), deadline);
  Gateway::Session session(gateway_, request.secrets(), deadline);
  const Json volume = existing_volume(session, request.volume_id(), true);
  const std::int64_t present = capacity_of(volume);
  require(range.limit_bytes() == 0 || present <= range.limit_bytes(), "a volume cannot shrink",
          Code::OUT_OF_RANGE);
  if (present != 0 && present < wanted) set_capacity(session, volume, wanted);
  api::ExpandResponse response;
  response.set_capacity_bytes(std::max(present, wanted));
  return response;
}

api::ValidateResponse Controller::validate(const api::ValidateRequest& request, Deadline deadline) {
  require(!request.volume_capabilities().empty(), "the volume capabilities are missing");
  Gateway::Session session(gateway_, request.secrets(), deadline);
  existing_volume(session, request.volume_id(), false);
  api::ValidateResponse response;
  for (const api::VolumeCapability& capability : request.volume_capabilities())
    if (response.message().empty()) response.set_message(objection_to(capability));
  if (response.message().empty())
    *response.mutable_confirmed()->mutable_volume_capabilities() = request.volume_capabilities();
  return response;
}

api::VolumeEntry Controller::get(const api::GetVolumeRequest& request, Deadline deadline) {
  Gateway::Session session(gateway_, {}, deadline);
  api::VolumeEntry entry = entry_of(existing_volume(session, request.volume_id(), false));
  entry.mutable_volume()->set_volume_id(request.volume_id());
  return entry;
}

api::ListVolumesResponse Controller::list(const api::ListVolumesRequest& request, Deadline deadline) {
  Gateway::Session session(gateway_, {}, deadline);
  std::vector<api::VolumeEntry> all;
  for (const Json& volume : volumes_beginning(session, kOwnPrefix)) all.push_back(entry_of(volume));
  api::ListVolumesResponse response;
  fill_page(request, std::move(all), response);
  return response;
}

}  // namespace claudefs::csi

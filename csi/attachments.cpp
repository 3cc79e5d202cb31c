// To attach a volume to a node is to give that node a client certificate for just this volume.
#include "controller.h"
#include "sealing.h"

namespace claudefs::csi {
namespace {

constexpr int kTokenMinutes =
    7 * 24 * 60;  // the most; Kubernetes does not ask again if a node is slow to use it
constexpr std::size_t kMaxAddresses = 5;

std::string client_name(const std::string& volume_id, const std::string& node_id) {
  std::string host = node_id.substr(0, std::min<std::size_t>(node_id.find(':'), 28));
  std::erase_if(host, [](char c) { return !has_only({&c, 1}, kLowerAndDigits, ".-"); });
  return host + "." + digest(volume_id + "\n" + node_id, 16);
}

}  // namespace

api::AttachResponse Controller::attach(const api::AttachRequest& request, Deadline deadline) {
  const std::string& node = request.node_id();
  require(!node.empty(), "the node ID is missing");
  check_capability(request.volume_capability());
  const Locks::Held held(locks_, lock_name(request.volume_id()), deadline);
  Gateway::Session session(gateway_, request.secrets(), deadline);
  const Json volume = existing_volume(session, request.volume_id(), false);
  const std::string key = node.substr(node.rfind(':') + 1);
  require(key.size() == 64 && has_only(key, "0123456789abcdef"),
          "no node plugin has this ID; the plugin on that node must run without --cluster", Code::NOT_FOUND);
  const bool read_only = request.readonly() || is_read_only(request.volume_capability());
  const Json issued = session.call("POST", route_of(volume) + "/client-tokens",
                                   {{"name", client_name(request.volume_id(), node)},
                                    {"minutes", kTokenMinutes},
                                    {"read_only", read_only},
                                    {"root", true}});
  require(issued.at("volume_id") == volume.at("id"), "the volume was just deleted", Code::NOT_FOUND);
  std::string addresses = issued.at("address");
  for (std::size_t i = 0; i < issued.at("addresses").size() && i < kMaxAddresses; ++i)
    if (issued["addresses"][i] != issued["address"])
      addresses += " " + issued["addresses"][i].get<std::string>();
  api::AttachResponse response;
  (*response.mutable_publish_context())["addresses"] = addresses;
  (*response.mutable_publish_context())["sealed-token-1"] = seal(issued.at("token"), key);
  if (!read_only) (*response.mutable_publish_context())[kWritableKey] = "yes";
  return response;
}

api::Empty Controller::detach(const api::DetachRequest& request, Deadline deadline) {
  require(!request.volume_id().empty(), "the volume ID is missing");
  require(!request.node_id().empty(), "the node ID is missing: detach each node by itself");
  const Locks::Held held(locks_, lock_name(request.volume_id()), deadline);
  Gateway::Session session(gateway_, request.secrets(), deadline);
  const std::optional<Handle> handle = Handle::parse(request.volume_id());
  if (!handle) return {};
  const std::string route = "/volumes/" + handle->name + "/clients/revoke";
  const std::string name = client_name(request.volume_id(), request.node_id());
  const bool exists = !find_volume(session, request.volume_id()).is_null();
  if (exists) session.call("POST", route, {{"name", name}});
  // Without an ID, an earlier volume of this name may have been attached.
  if (!exists || !handle->id) session.call("POST", route, {{"name", name}, {"deleted", true}});
  return {};
}

}  // namespace claudefs::csi

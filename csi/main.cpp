// claudefs-csi: the CSI driver. docs/kubernetes.md
#include <curl/curl.h>
#include <fcntl.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <thread>

#include "controller.h"
#include "helper.h"
#include "node.h"
#include "server.h"
#include "upgrade.h"

namespace claudefs::csi {
namespace {

constexpr const char* kUsage =
    R"(The CSI driver csi.claudefs.io. It serves the node calls, and with --account or a node's --cluster
also the controller calls.

usage: claudefs-csi --endpoint unix://PATH --node-id NAME [OPTION...]

  --endpoint unix://PATH  the socket; in the kubelet's plugins_registry, it also registers the driver
  --node-id NAME          this machine's name
  --account DIR           the files url, user, password and ca.crt of an account at the management gateway
  --cluster FILE          use this cluster file for all volumes, instead of a credential for each
  --state DIR             the node's key, credentials, records and mount logs (default: PATH.state)
  --cgroups DIR           run mounts in DIR/claudefs-csi, so that they outlive the driver's container
  --claudefs FILE         the executable (default: beside this one, or in $PATH)
  --version, --help
)";

// The interface's numbers of capabilities.
constexpr int kControllerService = 1, kOnlineExpansion = 1;
enum ControllerFeature : std::uint8_t {
  create_delete = 1,
  attach = 2,
  list_volumes = 3,
  snapshots = 5,
  list_snapshots = 6,
  clones = 7,
  expansion = 9,
  volume_health = 11,
  get_volume = 12,
  single_node_modes = 13
};
enum NodeFeature : std::uint8_t {
  staging = 1,
  statistics = 2,
  mount_health = 4,
  single_pod = 5,
  mount_group = 6
};

using Flags = std::map<std::string, std::string>;

Flags parse_flags(const std::vector<std::string>& words) {
  Flags flags;
  for (const char* name :
       {"--endpoint", "--node-id", "--account", "--cluster", "--state", "--cgroups", "--claudefs"})
    flags[name];
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::size_t equals = words[i].find('=');
    const std::string name = words[i].substr(0, equals);
    require(flags.contains(name), "unknown option " + name + ": see --help");
    require(equals != std::string::npos || i + 1 < words.size(), name + " needs a value");
    flags[name] = equals != std::string::npos ? words[i].substr(equals + 1) : words[++i];
  }
  require(flags["--endpoint"].starts_with("unix://") && !flags["--node-id"].empty(),
          "give --endpoint unix://PATH and --node-id NAME: see --help");
  require(flags["--account"].empty() || flags["--cluster"].empty(), "give either --account or --cluster");
  return flags;
}

Methods::Handler constant(const google::protobuf::Message& reply) {
  return [bytes = reply.SerializeAsString()](const std::string&, Deadline) { return bytes; };
}

Methods::Handler capabilities(const std::vector<int>& features) {
  api::Capabilities reply;
  for (const int feature : features) reply.add_capabilities()->mutable_rpc()->set_type(feature);
  return constant(reply);
}

void add_identity(Methods& methods, const fs::path& socket) {
  api::PluginInfo info;
  info.set_name(kDriverName);
  info.set_vendor_version(CSI_VERSION);
  methods.add("/csi.v1.Identity/GetPluginInfo", constant(info));
  methods.add("/csi.v1.Identity/Probe", constant(api::Empty()));
  api::Registration registration;
  registration.set_type("CSIPlugin");
  registration.set_name(kDriverName);
  registration.set_endpoint(socket);
  registration.add_supported_versions("1.0.0");
  methods.add("/pluginregistration.Registration/GetInfo", constant(registration));
  methods.add("/pluginregistration.Registration/NotifyRegistrationStatus",
              [](const std::string& bytes, Deadline) {
                api::RegistrationStatus status;
                if (status.ParseFromString(bytes) && status.plugin_registered()) return std::string();
                log_line("the kubelet refuses the driver: " + status.error());
                std::_Exit(1);  // so that the pod shows it
              });
}

// The reply describes the driver as a whole, so a node names the controller too.
void add_plugin_capabilities(Methods& methods, bool has_controller) {
  api::PluginCapabilities reply;
  if (has_controller) {
    reply.add_capabilities()->mutable_service()->set_type(kControllerService);
    reply.add_capabilities()->mutable_volume_expansion()->set_type(kOnlineExpansion);
  }
  methods.add("/csi.v1.Identity/GetPluginCapabilities", constant(reply));
}

void add_controller(Methods& methods, Controller& controller) {
  const std::string service = "/csi.v1.Controller/";
  std::vector<int> features = {create_delete, list_volumes,  snapshots,  list_snapshots,   clones,
                               expansion,     volume_health, get_volume, single_node_modes};
  if (controller.attaches()) {
    features.push_back(attach);
    methods.add(service + "ControllerPublishVolume", controller, &Controller::attach);
    methods.add(service + "ControllerUnpublishVolume", controller, &Controller::detach);
  }
  methods.add(service + "ControllerGetCapabilities", capabilities(features));
  methods.add(service + "CreateVolume", controller, &Controller::create);
  methods.add(service + "DeleteVolume", controller, &Controller::erase);
  methods.add(service + "ControllerExpandVolume", controller, &Controller::expand);
  methods.add(service + "ValidateVolumeCapabilities", controller, &Controller::validate);
  methods.add(service + "ControllerGetVolume", controller, &Controller::get);
  methods.add(service + "ListVolumes", controller, &Controller::list);
  methods.add(service + "CreateSnapshot", controller, &Controller::create_snapshot);
  methods.add(service + "DeleteSnapshot", controller, &Controller::erase_snapshot);
  methods.add(service + "ListSnapshots", controller, &Controller::list_snapshots);
}

void add_node(Methods& methods, Node& node) {
  const std::string service = "/csi.v1.Node/";
  methods.add(service + "NodeGetCapabilities",
              capabilities({staging, statistics, mount_health, single_pod, mount_group}));
  methods.add(service + "NodeGetInfo", node, &Node::info);
  methods.add(service + "NodeStageVolume", node, &Node::stage);
  methods.add(service + "NodeUnstageVolume", node, &Node::unstage);
  methods.add(service + "NodePublishVolume", node, &Node::publish);
  methods.add(service + "NodeUnpublishVolume", node, &Node::unpublish);
  methods.add(service + "NodeGetVolumeStats", node, &Node::stats);
}

NodeSettings prepare_node(Flags& flags, const fs::path& socket) {
  NodeSettings out;
  out.claudefs = find_program(flags["--claudefs"].empty() ? "claudefs" : flags["--claudefs"]);
  out.state = fs::absolute(flags["--state"].empty() ? socket.string() + ".state" : flags["--state"]);
  if (!flags["--cluster"].empty()) out.cluster = fs::canonical(flags["--cluster"]);
  if (!flags["--cgroups"].empty()) out.cgroups = make_cgroups(fs::canonical(flags["--cgroups"]));
  if (fs::create_directories(out.state)) fs::permissions(out.state, fs::perms::owner_all);
  const int lock = static_cast<int>(checked(::open(out.state.c_str(), O_RDONLY | O_CLOEXEC), out.state));
  require(::flock(lock, LOCK_EX | LOCK_NB) == 0, "another driver uses " + out.state.string());
  return out;
}

// Ends without waiting for calls: each may be interrupted anywhere, and Kubernetes repeats it.
[[noreturn]] void serve(Flags flags) {
  sigset_t signals;
  ::sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, SIGCHLD}) ::sigaddset(&signals, signal);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);
  curl_global_init(CURL_GLOBAL_DEFAULT);
  const fs::path socket = fs::absolute(flags["--endpoint"].substr(std::string_view("unix://").size()));
  const NodeSettings settings = prepare_node(flags, socket);
  fs::path account = flags["--account"];
  if (!account.empty()) Account::read(account);
  pid_t gateway = 0;
  if (!settings.cluster.empty() && read_file(settings.cluster).find("\nsecret") != std::string::npos)
    gateway =
        start_private_gateway(settings.claudefs, settings.cluster, account = settings.state / "gateway");

  Node node(settings, flags["--node-id"]);
  Controller controller(account, settings.cluster.empty());
  Methods methods;
  add_identity(methods, socket);
  add_plugin_capabilities(methods, !account.empty() || settings.cluster.empty());
  add_node(methods, node);
  if (!account.empty()) add_controller(methods, controller);
  grpc::ServerBuilder builder;
  builder.RegisterCallbackGenericService(&methods);
  builder.AddListeningPort("unix://" + socket.string(), grpc::InsecureServerCredentials());
  const mode_t mask = ::umask(077);  // the socket's mode is the only access control
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  ::umask(mask);
  require(server != nullptr, "cannot listen at " + socket.string());
  std::thread(&Node::supervise, &node).detach();
  log_line("serving " + socket.string());
  bool has_gateway_ended = false;
  while (!has_gateway_ended) {
    const int signal = ::sigwaitinfo(&signals, nullptr);
    if (signal == SIGTERM || signal == SIGINT) break;
    has_gateway_ended = gateway != 0 && ::waitpid(gateway, nullptr, WNOHANG) == gateway;
  }
  if (has_gateway_ended) log_line("`claudefs web` has ended: see " + (account / "log").string());
  ::unlink(socket.c_str());
  std::_Exit(has_gateway_ended ? 1 : 0);
}

}  // namespace
}  // namespace claudefs::csi

int main(int argc, char** argv) try {
  using namespace claudefs::csi;
  const std::vector<std::string> words(argv + 1, argv + argc);
  const std::string first = words.empty() ? "" : words[0];
  if (first == "probe" || first == "bind") return run_helper(words);
  if (first == "upgrade") return run_upgrade(words);
  if (first == "--version") return std::puts("claudefs-csi " CSI_VERSION) < 0;
  if (std::ranges::count(words, "--help") != 0 || first == "-h") return std::fputs(kUsage, stdout) < 0;
  serve(parse_flags(words));
} catch (const std::exception& error) {
  claudefs::csi::log_line(std::string("claudefs-csi: ") + error.what());
  return 1;
}

#include "bootstrap/cluster_file.h"

#include <openssl/evp.h>
#include <sys/stat.h>

#include <fmt/format.h>

#include "base/log.h"
#include "bootstrap/host.h"
#include "bootstrap/peers_file.h"

namespace claudefs::bootstrap {
namespace {

void warn_of_readers(const std::string& path) {
  struct stat about{};
  if (::stat(path.c_str(), &about) != 0 || (about.st_mode & S_IROTH) == 0) return;
  log::warn(
      "cluster",
      fmt::format("everybody on this machine may read {}, and with the secret in it all of the cluster's "
                  "files: chmod 600 {}",
                  path, path));
}

}  // namespace

Result<void> check_ed25519() {
  EVP_SIGNATURE* algorithm = EVP_SIGNATURE_fetch(nullptr, "ED25519", nullptr);
  if (algorithm == nullptr)
    return fail(Errc::unsupported,
                "OpenSSL offers no Ed25519 on this machine: ClaudeFS cannot run in FIPS mode");
  EVP_SIGNATURE_free(algorithm);
  return {};
}

Result<cluster::ClusterSpec> load_cluster_file(const std::string& path,
                                               const std::function<std::string()>& where_to_look) {
  TRY(check_ed25519());
  Result<std::string> text = read_file(path);
  if (!text && text.error().code == Errc::not_found)
    return fail(Errc::not_configured, fmt::format("there is no cluster file {}; {}", path, where_to_look()));
  if (!text)
    return fail(
        Errc::not_configured,
        fmt::format("cluster file {}: {}; it holds the secret, so only its owner may read it: run this "
                    "as that user, or as root",
                    path, text.error().text));
  Result<cluster::ClusterSpec> spec = cluster::parse_spec(*text);
  if (!spec) return fail(Errc::not_configured, fmt::format("{}: {}", path, spec.error().text));
  warn_of_readers(path);
  read_peers_file(path, *spec);
  return std::move(*spec);
}

Error explained(Error error, const std::string& cluster_file) {
  if (error.code == Errc::wrong_cluster)
    error.text = fmt::format("{} is the file of another cluster than the one that answers: {}", cluster_file,
                             error.text);
  return error;
}

net::Identity identity_of(const cluster::ClusterSpec& spec, NodeId self) {
  net::Identity out{spec.id, self, spec.secret};
  out.tls = spec.tls_only || spec.enrolled ? net::Identity::Tls::required : net::Identity::Tls::offered;
  out.enrolled = spec.enrolled;
  return out;
}

std::vector<std::string> addresses_of(const cluster::ClusterSpec& spec) {
  std::vector<std::string> out;
  for (const cluster::NodeSpec& node : spec.nodes) out.push_back(node.address);
  out.insert(out.end(), spec.others.begin(), spec.others.end());
  return out;
}

ClusterClient connect_cluster(runtime::Env& env, const cluster::ClusterSpec& spec,
                              std::vector<std::string> seeds, runtime::Duration give_up_after) {
  ClusterClient out;
  out.rpc = net::Client::create(env, identity_of(spec, NodeId{}));
  if (seeds.empty()) seeds = addresses_of(spec);
  cluster::RouterOptions options;
  options.give_up_after = give_up_after;
  options.waits_for_first_map = true;
  out.router = cluster::Router::create(env, *out.rpc, std::move(seeds), options);
  return out;
}

}  // namespace claudefs::bootstrap

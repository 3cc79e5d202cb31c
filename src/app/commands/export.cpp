// `claudefs export` says which machines may reach what by NFS. docs/nfs.md
#include <map>
#include <set>

#include <nlohmann/json.hpp>

#include <fmt/format.h>

#include "access/nfs/exports.h"
#include "app/cli.h"
#include "app/cluster_access.h"
#include "app/text.h"
#include "base/log.h"
#include "meta/exports.h"
#include "meta/volumes.h"

namespace claudefs::app {
namespace {

struct ExportFlags {
  std::string file = kClusterFile;
  std::string place;  // VOLUME[/DIRECTORY]
  std::vector<std::string> networks;
  std::string squash = "root";
  std::string security = "sys";
  std::string client_ports;
  meta::ExportOptions options;
  bool read_only = false;
  bool json = false;
};
using ExportShared = std::shared_ptr<ExportFlags>;

constexpr std::array<std::string_view, 3> kSquashes = {"root", "all", "none"};  // as meta::Squash
constexpr std::array<std::string_view, 4> kSecurities = {"sys", "krb5", "krb5i",
                                                         "krb5p"};  // as meta::Security

// "krb5p,krb5i", or with colons as in exports(5).
Result<meta::Securities> parse_security(const std::string& text) {
  meta::Securities out;
  for (std::size_t from = 0; from <= text.size();) {
    const std::size_t end = std::min(text.find_first_of(",:", from), text.size());
    const auto* const known = std::ranges::find(kSecurities, text.substr(from, end - from));
    const auto one = static_cast<meta::Security>(known - kSecurities.begin());
    if (known == kSecurities.end() || std::ranges::find(out, one) != out.end())
      return fail(Errc::invalid_argument,
                  fmt::format("--sec {}: give sys, krb5, krb5i or krb5p, or several, as krb5p,krb5i", text));
    out.push_back(one);
    from = end + 1;
  }
  return out;
}

std::vector<std::string_view> names_of(const meta::Securities& all) {
  std::vector<std::string_view> out;
  for (const meta::Security one : all) out.push_back(kSecurities.at(static_cast<std::size_t>(one)));
  if (out.empty()) out.push_back(kSecurities.front());
  return out;
}

meta::Export export_of(const ExportFlags& flags) {
  meta::Export out;
  std::string place = flags.place;
  while (place.starts_with('/')) place.erase(0, 1);
  while (place.ends_with('/')) place.pop_back();
  const std::size_t slash = place.find('/');
  out.volume = place.substr(0, slash);
  if (slash != std::string::npos) out.directory = place.substr(slash + 1);
  out.networks = flags.networks;
  out.read_only = flags.read_only;
  out.squash = static_cast<meta::Squash>(std::ranges::find(kSquashes, flags.squash) - kSquashes.begin());
  return out;
}

runtime::Task<Result<void>> check_directory(client::FileSystem& files, std::string directory) {
  Result<client::Inode> resolved = co_await files.resolve(directory).result();
  if (!resolved && (resolved.error().code == Errc::not_found || resolved.error().code == Errc::not_directory))
    co_return fail(resolved.error().code,
                   fmt::format("the directory {} does not exist in this volume: create it first", directory));
  const client::Inode found = co_await std::move(resolved);
  if (found.type != client::FileType::directory)
    co_return fail(Errc::not_directory, fmt::format("{} is no directory", directory));
  co_return Result<void>();
}

runtime::Task<Result<void>> find_missing_exports(client::FileSystem& files, std::vector<meta::Export> exports,
                                                 std::set<std::string>* missing) {
  for (const meta::Export& one : exports) {
    const Result<void> found = co_await check_directory(files, one.directory).result();
    if (!found && (found.error().code == Errc::not_found || found.error().code == Errc::not_directory))
      missing->insert(access::nfs::path_of(one));
  }
  co_return Result<void>();
}

// The paths of exports whose directory or volume is known to be gone.
std::set<std::string> missing_exports(const std::string& cluster_file, const meta::Exports& exports) {
  std::map<std::string, std::vector<meta::Export>> by_volume;
  for (const meta::Export& one : exports.all) by_volume[one.volume].push_back(one);
  std::set<std::string> missing;
  for (const auto& volume : by_volume) {
    const Result<void> done =
        run_on_files(cluster_file, {.volume = volume.first}, [&](runtime::Env&, client::FileSystem& files) {
          return find_missing_exports(files, volume.second, &missing);
        });
    if (!done && done.error().code == Errc::not_found)
      for (const meta::Export& one : volume.second) missing.insert(access::nfs::path_of(one));
  }
  return missing;
}

Result<void> store_export(const cluster::ClusterSpec& spec, const meta::SetExport& set) {
  TRY(call_cluster(spec, set));
  if (set.options == meta::ExportOptions()) return {};
  // A leader of an older release ignores the options.
  TRY_ASSIGN(const meta::Exports now, call_cluster(spec, meta::ListExports()));
  if (!now.options.empty()) return {};
  return fail(Errc::unsupported,
              "exported, but without --client-ports, --ro-to, --anon-uid and --anon-gid: "
              "repeat the command when all nodes are upgraded");
}

Result<void> add(const ExportFlags& flags) {
  const meta::Export wanted = export_of(flags);
  for (const std::string& network : wanted.networks) TRY(access::nfs::Network::parse(network));
  meta::ExportOptions options = flags.options;
  for (const std::string& network : options.read_only_networks) TRY(access::nfs::Network::parse(network));
  if (!flags.client_ports.empty())
    options.ports = flags.client_ports == "any" ? meta::ClientPorts::any : meta::ClientPorts::reserved;
  TRY_ASSIGN(const meta::Securities security, parse_security(flags.security));
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(flags.file));
  TRY(call_cluster(spec, meta::FindVolume(wanted.volume)));
  if (!wanted.directory.empty())
    TRY(run_on_files(flags.file, {.volume = wanted.volume}, [&](runtime::Env&, client::FileSystem& files) {
      return check_directory(files, wanted.directory);
    }));
  TRY(store_export(spec, meta::SetExport{wanted, security, options}));
  const std::string choice = security == meta::Securities{meta::Security::sys}
                                 ? ""
                                 : fmt::format("-o sec={} ", names_of(security).front());
  fmt::print("mount -t nfs {}HOST:{} /mnt        # HOST: any node\n", choice, access::nfs::path_of(wanted));
  return {};
}

Result<void> remove(const ExportFlags& flags) {
  const meta::Export one = export_of(flags);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(flags.file));
  TRY(call_cluster(spec, meta::RemoveExport{one.volume, one.directory}));
  return {};
}

Result<void> list(const ExportFlags& flags) {
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(flags.file));
  TRY_ASSIGN(const meta::Exports exports, call_cluster(spec, meta::ListExports()));
  log::set_level(log::Level::error);
  const std::set<std::string> missing = missing_exports(flags.file, exports);
  nlohmann::json all = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows = {
      {"EXPORT", "TO", "ACCESS", "NOBODY", "SECURITY", "PORTS", "STATE"}};
  for (std::size_t i = 0; i < exports.all.size(); ++i) {
    const meta::Export& one = exports.all[i];
    const auto security = names_of(i < exports.security.size() ? exports.security[i] : meta::Securities());
    const std::string_view squash = kSquashes.at(static_cast<std::size_t>(one.squash));
    const meta::ExportOptions options = exports.options_of(i);
    const std::string ports = options.ports == meta::ClientPorts::reserved ? "reserved" : "any";
    const bool is_missing = missing.contains(access::nfs::path_of(one));
    std::vector<std::string> networks = one.networks;
    for (const std::string& network : options.read_only_networks) networks.push_back(network + " (ro)");
    all.push_back({{"volume", one.volume},
                   {"directory", one.directory},
                   {"to", one.networks},
                   {"read_only", one.read_only},
                   {"squash", squash},
                   {"security", security},
                   {"client_ports", ports},
                   {"read_only_to", options.read_only_networks},
                   {"anon_uid", options.anonymous_uid},
                   {"anon_gid", options.anonymous_gid},
                   {"missing", is_missing}});
    rows.push_back({access::nfs::path_of(one), fmt::format("{}", fmt::join(networks, ", ")),
                    one.read_only ? "read" : "read, write", std::string(squash),
                    fmt::format("{}", fmt::join(security, ", ")), ports, is_missing ? "missing" : "ok"});
  }
  if (flags.json)
    fmt::print("{}\n", all.dump(2));
  else if (exports.all.empty())
    fmt::print("Nothing is exported. `claudefs export add VOLUME --to NETWORK` does that.\n");
  else
    std::fputs(format_table(rows).c_str(), stdout);
  return {};
}

CLI::App* add_verb(Cli& cli, CLI::App* group, const ExportShared& flags, const char* name, const char* help,
                   Result<void> (*run)(const ExportFlags&)) {
  CLI::App* verb = group->add_subcommand(name, help);
  verb->final_callback([&cli, flags, run] { cli.run = [flags, run] { return run(*flags); }; });
  add_option(verb, "cluster", flags->file, "the cluster's file")->capture_default_str();
  return verb;
}

}  // namespace

void add_export(Cli& cli) {
  const auto flags = std::make_shared<ExportFlags>();
  CLI::App* group = cli.root.add_subcommand("export", "what other machines may mount by NFS");
  group->require_subcommand(1);
  CLI::App* verb =
      add_verb(cli, group, flags, "add", "export a volume or a directory of it, or change that", add);
  verb->add_option("place", flags->place, "VOLUME or VOLUME/DIRECTORY")->required();
  verb->add_option("--to", flags->networks, "who may mount it: 10.0.0.0/8, 2001:db8::/32 or an address")
      ->required();
  verb->add_flag("--ro", flags->read_only, "they may only read");
  verb->add_option("--ro-to", flags->options.read_only_networks, "further networks, which may only read");
  verb->add_option(
          "--client-ports", flags->client_ports,
          "reserved: --sec sys only from ports below 1024, the default of new clusters; any: for NAT")
      ->check(CLI::IsMember({"reserved", "any"}));
  verb->add_option("--anon-uid", flags->options.anonymous_uid, "the uid of squashed users")
      ->capture_default_str();
  verb->add_option("--anon-gid", flags->options.anonymous_gid, "the gid of squashed users")
      ->capture_default_str();
  verb->add_option("--squash", flags->squash, "who is nobody (65534) here: root, all or none of their users")
      ->check(CLI::IsMember({"root", "all", "none"}))
      ->capture_default_str();
  verb->add_option(
          "--sec", flags->security,
          "how clients say who their users are: sys, krb5, krb5i or krb5p, or several, the best first")
      ->capture_default_str();
  verb = add_verb(cli, group, flags, "list", "show what is exported", list);
  verb->add_flag("--json", flags->json, "for scripts");
  verb = add_verb(cli, group, flags, "remove", "export it no more; its clients get errors within seconds",
                  remove);
  verb->add_option("place", flags->place, "VOLUME or VOLUME/DIRECTORY")->required();
}

}  // namespace claudefs::app

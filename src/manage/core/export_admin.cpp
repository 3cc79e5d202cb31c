#include "manage/core/export_admin.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "access/nfs/exports.h"

namespace claudefs::manage {
namespace {

constexpr std::array<std::string_view, 3> kSquashes = {"root", "all", "none"};  // as meta::Squash
constexpr std::array<std::string_view, 4> kSecurities = {"sys", "krb5", "krb5i",
                                                         "krb5p"};  // as meta::Security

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

}  // namespace

meta::RemoveExport export_removal(std::string place) {
  while (place.starts_with('/')) place.erase(0, 1);
  while (place.ends_with('/')) place.pop_back();
  const std::size_t slash = place.find('/');
  return {place.substr(0, slash), slash == std::string::npos ? "" : place.substr(slash + 1)};
}

Result<meta::SetExport> parse_export(const ExportRequest& request) {
  const auto* const squash = std::ranges::find(kSquashes, request.squash);
  if (squash == kSquashes.end()) return fail(Errc::invalid_argument, "squash must be root, all or none");
  for (const std::string& network : request.networks) TRY(access::nfs::Network::parse(network));
  for (const std::string& network : request.options.read_only_networks)
    TRY(access::nfs::Network::parse(network));
  const meta::RemoveExport place = export_removal(request.place);
  TRY(meta::check_not_reserved(place.volume));
  meta::SetExport out{.to = {place.volume, place.directory, request.networks, request.read_only,
                             static_cast<meta::Squash>(squash - kSquashes.begin())},
                      .options = request.options};
  TRY_ASSIGN(out.security, parse_security(request.security));
  if (request.client_ports.empty()) return out;
  if (request.client_ports != "any" && request.client_ports != "reserved")
    return fail(Errc::invalid_argument, "the client ports must be reserved or any");
  out.options.ports = request.client_ports == "any" ? meta::ClientPorts::any : meta::ClientPorts::reserved;
  return out;
}

runtime::Task<Result<void>> check_export_directory(client::FileSystem& files, std::string directory) {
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
    const Result<void> found = co_await check_export_directory(files, one.directory).result();
    if (!found && (found.error().code == Errc::not_found || found.error().code == Errc::not_directory))
      missing->insert(access::nfs::path_of(one));
  }
  co_return Result<void>();
}

nlohmann::json export_json(const meta::Exports& exports, std::size_t index) {
  const meta::Export& one = exports.all[index];
  const meta::ExportOptions options = exports.options_of(index);
  return {
      {"volume", one.volume},
      {"directory", one.directory},
      {"to", one.networks},
      {"read_only", one.read_only},
      {"squash", kSquashes.at(static_cast<std::size_t>(one.squash))},
      {"security", names_of(index < exports.security.size() ? exports.security[index] : meta::Securities())},
      {"client_ports", options.ports == meta::ClientPorts::reserved ? "reserved" : "any"},
      {"read_only_to", options.read_only_networks},
      {"anon_uid", options.anonymous_uid},
      {"anon_gid", options.anonymous_gid}};
}

}  // namespace claudefs::manage

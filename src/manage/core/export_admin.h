// Administration of NFS exports, for `claudefs export` and the REST API. docs/nfs.md
#pragma once

#include <set>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "client/file_system.h"
#include "meta/exports.h"

namespace claudefs::manage {

struct ExportRequest {
  std::string place;  // VOLUME[/DIRECTORY]
  std::vector<std::string> networks;
  std::string squash = "root";
  std::string security = "sys";  // "krb5p,krb5i", or with colons as in exports(5)
  std::string client_ports;      // reserved or any; empty: unchanged, or the cluster's default
  meta::ExportOptions options;
  bool read_only = false;
};

Result<meta::SetExport> parse_export(const ExportRequest& request);  // errors: invalid_argument
meta::RemoveExport export_removal(std::string place);
// `files` is bound to the export's volume in these two.
runtime::Task<Result<void>> check_export_directory(client::FileSystem& files, std::string directory);
// Adds the paths of exports whose directory is known to be gone.
runtime::Task<Result<void>> find_missing_exports(client::FileSystem& files, std::vector<meta::Export> exports,
                                                 std::set<std::string>* missing);
nlohmann::json export_json(const meta::Exports& exports, std::size_t index);

}  // namespace claudefs::manage

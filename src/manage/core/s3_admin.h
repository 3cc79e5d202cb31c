// Administration of buckets and access keys, for `claudefs s3` and the REST API. docs/s3.md
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "access/s3/catalog.h"

namespace claudefs::manage {

runtime::Task<Result<void>> create_catalog_volume(runtime::Env& env, client::FileSystem& files);
Result<client::Caller> parse_s3_user(const std::string& text);      // NAME, UID or UID:GID; may block
Result<access::s3::Place> parse_s3_place(const std::string& text);  // VOLUME[/DIRECTORY]
// Creates the directory if it is missing. `files` is bound to its volume.
runtime::Task<Result<void>> prepare_s3_directory(client::FileSystem& files, access::s3::Place* place,
                                                 std::optional<client::Caller> owner);
// The same for a new bucket's place. Also binds the bucket to that directory.
runtime::Task<Result<void>> prepare_s3_bucket(client::FileSystem& files, access::s3::Bucket* bucket,
                                              std::optional<client::Caller> owner);
runtime::Task<Result<void>> refuse_taken_bucket(access::s3::Catalog& catalog, std::string name);
nlohmann::json json_of_bucket(const access::s3::Bucket& bucket);
nlohmann::json json_of_key(const access::s3::AccessKey& key);  // without the secret

}  // namespace claudefs::manage

// The kinds of Endpoint. The arguments outlive it.
#pragma once

#include "bootstrap/connection.h"
#include "migrate/endpoint.h"
#include "objects/s3_client.h"

namespace claudefs::migrate {

// Its calls block the threads of `env.offload()`. `drop_cache`: reads come from the device or server.
std::unique_ptr<Endpoint> local_endpoint(runtime::Env& env, bool drop_cache);
std::unique_ptr<Endpoint> volume_endpoint(runtime::Env& env, bootstrap::Connection& connection, u16 umask);
std::unique_ptr<Endpoint> bucket_endpoint(runtime::Env& env, objects::S3Client& client, std::string bucket);

}  // namespace claudefs::migrate

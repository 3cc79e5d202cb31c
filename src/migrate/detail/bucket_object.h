// Reads and writes one object in parts.
#pragma once

#include "migrate/endpoint.h"
#include "objects/s3_client.h"

namespace claudefs::migrate {

std::unique_ptr<Reader> object_reader(objects::S3Client& client, std::string key, Entry listed);
std::unique_ptr<Writer> object_writer(objects::S3Client& client, std::string key, Entry entry);

}  // namespace claudefs::migrate

// Recognises the noncurrent versions of S3 objects: docs/formats/s3.md. Pure.
#pragma once

#include <functional>

#include "site/object.h"

namespace claudefs::site {

// Whether a name is in a bucket's version history, where only root can put it. `find` returns an empty object
// for an unknown id.
bool is_in_version_history(const Place& place, const std::function<const Object&(ObjectId)>& find);

}  // namespace claudefs::site

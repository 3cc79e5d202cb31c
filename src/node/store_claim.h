// Which cluster owns a place in an object store. Two clusters in one place would delete each other's objects.
// docs/formats/metadata-copy.md
#pragma once

#include <optional>
#include <string>

#include "node/metadata_copy.h"

namespace claudefs::node {

inline constexpr const char* kClaimName = "claudefs-cluster";  // of the object, behind the prefix

// A running cluster rewrites its list of backups, or else its heartbeat, so often.
inline constexpr std::chrono::seconds kStoreHeartbeatEvery{45};
inline constexpr std::chrono::seconds kWatchOwnerFor{65};

struct StoreClaim {
  std::string cluster;  // its id, in hexadecimal digits
  std::string name;
  u64 generation = 0;
  u64 first_backup = 0;   // earlier ones were in a store that is lost or was left
  bool has_keys = false;  // the wrapped keys were put beside it
};
// Nothing: it is missing or unreadable. `store` outlives the call.
runtime::Task<Result<std::optional<StoreClaim>>> find_claim(objects::ObjectStore* store);
runtime::Task<Result<void>> write_claim(objects::ObjectStore* store, StoreClaim claim);

// Returns the claim. Errors: exists (the place belongs to another cluster, or to a later generation).
runtime::Task<Result<std::optional<StoreClaim>>> check_store_owner(CopyStore objects, u64 generation);
runtime::Task<Result<u64>> newest_generation(CopyStore objects);

// Changes whenever the cluster of that generation shows that it runs.
runtime::Task<Result<std::string>> signs_of_life(CopyStore objects, u64 generation);

}  // namespace claudefs::node

#include "site/detail/s3_versions.h"

#include "meta/s3_state.h"

namespace claudefs::site {

bool is_in_version_history(const Place& place, const std::function<const Object&(ObjectId)>& find) {
  std::set<ObjectId> visited;
  for (Place at = place; visited.insert(at.parent).second;) {
    const Object& directory = find(at.parent);
    const std::set<Place> places = places_of(directory);
    if (places.empty()) break;
    if (at.name == "versions" && places.begin()->name == meta::kS3StateDirectory)
      return number_of(directory, kOwner) == 0 && (number_of(directory, kMode) & 077) == 0;
    at = *places.begin();
  }
  return false;
}

}  // namespace claudefs::site

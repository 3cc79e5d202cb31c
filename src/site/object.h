// A file or directory as sites exchange it: a set of last-writer-wins registers. docs/formats/sites.md
#pragma once

#include <set>

#include "base/mutant.h"
#include "meta/replica.h"
#include "runtime/task.h"

namespace claudefs::site {

using meta::FileType;
using meta::Hlc;
using meta::ObjectId;
using runtime::Task;

inline constexpr ObjectId kRootObject{};

// Each start of an agent is a new author, so a site that was restored from a backup never claims to have seen
// its own lost writes.
struct Stamp {
  Hlc time{};
  u32 author = 0;
  auto operator<=>(const Stamp&) const = default;
  static auto fields(auto& self) { return field_list(self.time, self.author); }
};

struct Field {
  std::string value;  // empty: a removed name or extended attribute
  Stamp stamp;
  std::vector<Stamp> seen;  // the writes that this one replaced knowingly, one for each recent author
  std::string site;         // empty: written by a merge, and not by a user
  std::optional<u32> uid;
  bool covers(Stamp other) const;
  bool operator==(const Field&) const = default;
  static auto fields(auto& self) {
    return field_list(self.value, self.stamp, self.seen, self.site, self.uid);
  }
};

// Keys of fields. The last two are prefixes. The value of an extended attribute begins with "=".
inline constexpr char kContent[] = "c", kMode[] = "m", kOwner[] = "u", kGroup[] = "g", kMtime[] = "t",
                      kName[] = "n", kXattr[] = "x";
using Object = std::map<std::string, Field>;
using Tree = std::map<ObjectId, Object>;

struct Content {
  FileType type = FileType::none;  // none: deleted
  u64 version = 0;  // unique for a regular file; for a deleted one, names_digest() at that time
  u64 size = 0, rdev = 0;
  std::string target;
  static auto fields(auto& self) {
    return field_list(self.type, self.version, self.size, self.rdev, self.target);
  }
};

struct Place {
  ObjectId parent;
  std::string name;
  auto operator<=>(const Place&) const = default;
  static auto fields(auto& self) { return field_list(self.parent, self.name); }
};

struct Name {
  Place place;
  std::optional<Place> previous;  // of a directory: where it returns if its move makes a cycle
  static auto fields(auto& self) { return field_list(self.place, self.previous); }
};

struct Author {
  u32 id = 0;
  std::string site;
  void write(Field& field, std::string value, Hlc at, std::optional<u32> uid) const;
  // Just after the present value, so that any later change by a user wins.
  void amend(Field& field, std::string value) const { Author{id}.write(field, std::move(value), {}, {}); }
};

template <class T>
T parse_value(std::string_view value) {
  return value.empty() ? T{} : wire::decode<T>(as_bytes(value)).value_or(T{});
}
const Field& field_of(const Object& object, const std::string& key);
const Object& object_of(const Tree& tree, ObjectId id);
u32 number_of(const Object& object, const std::string& key);
Content content_of(const Object& object);
inline bool exists(const Object& object) { return content_of(object).type != FileType::none; }
inline bool is_directory(const Object& object) { return content_of(object).type == FileType::directory; }
std::map<std::string, Place> names_of(const Object& object);  // by key; a deleted object keeps its last ones
std::set<Place> places_of(const Object& object);              // none if it is deleted
Stamp latest_name_stamp(const Object& object);
u64 names_digest(const Object& object);
bool has_same_stamps(const Object& a, const Object& b);
std::string path_of(const Tree& tree, Place place);

ObjectId derive_id(std::string_view seed);
std::string id_text(ObjectId id);
// Sites that make a directory in the same place give it the same id, which merges the two.
ObjectId directory_id(const Place& place, u32 attempt);

// For what another site has sent. Errors: corrupt.
Result<void> check_object(ObjectId id, const Object& object);

}  // namespace claudefs::site

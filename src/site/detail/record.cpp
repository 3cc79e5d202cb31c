#include "site/detail/record.h"

#include "meta/hlc.h"

namespace claudefs::site {
namespace {

using meta::Aspect;

struct Capture {
  void run() {
    const bool is_parked = std::ranges::any_of(
        places, [&](const Place& place) { return place.name.starts_with(parked_prefix(id)); });
    const bool is_midway = !record.intended.empty() && adopt_intended(is_parked);
    if (!alive) {
      if (exists(record.object))
        write(kContent, wire::encode_text(Content{FileType::none, names_digest(record.object)}),
              Aspect::name);
      return;
    }
    if (!is_midway && !is_parked) capture_names();
    capture_content();
    for (const auto& [key, field] : record.object)
      if (key.starts_with(kXattr)) values.try_emplace(key);
    for (const auto& [key, value] : values)
      if (key != kContent && field_of(record.object, key).value != value) write(key, value, aspect_of(key));
  }

  static Aspect aspect_of(const std::string& key) {
    if (key == kMode) return Aspect::mode;
    if (key == kOwner) return Aspect::owner;
    if (key == kGroup) return Aspect::group;
    return key == kMtime ? Aspect::mtime : Aspect::xattrs;
  }

  // Takes the part of the intent that has happened. Returns true if its names are still on their way.
  bool adopt_intended(bool is_parked) {
    Object &object = record.object, &intended = record.intended;
    const std::set<Place> before = places_of(object), after = places_of(intended);
    const bool is_new = !exists(object), was_linked = state.tracking.changes.contains(Aspect::name);
    const bool was_written = state.tracking.intent == record.intent;
    const auto is_expected = [&](const Place& place) {
      return before.contains(place) || after.contains(place);
    };
    const bool is_midway = alive && !is_new && places != before && places != after &&
                           (is_parked || (std::ranges::all_of(places, is_expected) &&
                                          std::ranges::all_of(before, [&](const Place& place) {
                                            return places.contains(place) || !after.contains(place);
                                          })));
    if (!exists(intended)) {
      if (!alive) object = intended;
    } else if (!is_new || was_linked) {
      if (is_new) object.clear();
      if (was_written) record.data_version = state.tracking.intent_version;
      for (const auto& [key, field] : intended) {
        const std::string& old = field_of(object, key).value;
        bool happened = old == field.value;
        if (key.starts_with(kName) && field.value.empty())
          happened |= places == after || (!is_midway && !places.contains(parse_value<Name>(old).place));
        else if (key.starts_with(kName))
          happened |= (is_new && after.size() == 1) ||
                      (!is_midway && places.contains(parse_value<Name>(field.value).place));
        else
          happened |= was_written || (is_new && !key.starts_with(kXattr)) ||
                      (alive && key != kContent && values[key] == field.value);
        if (happened && field_of(object, key).stamp < field.stamp) object[key] = field;
      }
    }
    record.source = has_same_stamps(object, intended) ? record.intent_source : 0;
    record.intent = UINT64_MAX;  // no inode has it
    if (!is_midway) {
      intended.clear();
      record.intent = record.intent_source = 0;
    }
    return is_midway;
  }

  void capture_content() {
    const bool is_regular = state.inode.type == FileType::regular;
    if (exists(record.object) && (!is_regular || record.data_version == state.inode.data_version)) return;
    record.data_version = state.inode.data_version;
    auto content = parse_value<Content>(values.at(kContent));
    Field& field = write(kContent, {}, Aspect::content);
    if (is_regular) content.version = derive_id(wire::encode_text(field.stamp)).low;
    field.value = wire::encode_text(content);
  }

  // A name that went and one that came are a rename, so that concurrent renames meet in one field.
  void capture_names() {
    const bool is_tree = state.inode.type == FileType::directory;
    std::set<Place> added = places;
    const std::map<std::string, Place> known = names_of(record.object);
    for (const auto& [key, place] : known) added.erase(place);
    for (const auto& [key, place] : known) {
      if (places.contains(place)) continue;
      std::string value;
      if (!added.empty())
        value = wire::encode_text(
            Name{added.extract(added.begin()).value(), is_tree ? std::optional(place) : std::nullopt});
      write(key, std::move(value), Aspect::name);
    }
    if (added.empty()) return;
    std::vector<std::string> unused;
    for (const auto& [key, field] : record.object)
      if (key.starts_with(kName) && field.value.empty()) unused.push_back(key);
    for (const Place& place : added) {
      std::string key = kName;
      for (u32 attempt = 0; !is_tree && record.object.contains(key); ++attempt)
        key = kName + id_text(directory_id(place, attempt));
      // Rotating backups add and remove hard links for ever.
      if (unused.size() > kMaxUnusedNames) {
        key = std::move(unused.back());
        unused.pop_back();
      }
      write(key, wire::encode_text(Name{place}), Aspect::name);
    }
  }

  Field& write(const std::string& key, std::string value, Aspect aspect) {
    const auto& changes = state.tracking.changes;
    const auto noted = changes.find(changes.contains(aspect) ? aspect : Aspect::content);
    const meta::LastChange change =
        noted != changes.end()
            ? noted->second
            : meta::LastChange{meta::hlc_of({state.inode.changed.seconds * 1'000'000'000})};
    Hlc at = std::min(change.at, now);
    // A write that was replayed after an outage must not beat what was written elsewhere meanwhile.
    if (const Hlc written = meta::hlc_of({(state.inode.changed.seconds + 1) * 1'000'000'000});
        alive && (aspect == Aspect::content || aspect == Aspect::mtime) &&
        meta::hlc_after(written, kMaxWriteBackMs) < at && !CFS_MUTANT(site_dates_by_commit))
      at = written;
    Field& field = record.object[key];
    author.write(field, std::move(value), at, change.uid);
    record.source = 0;
    return field;
  }

  static constexpr std::size_t kMaxUnusedNames = 64;
  static constexpr u64 kMaxWriteBackMs = 2000;  // an ordinary commit follows its write within this
  ObjectId id;
  Record& record;
  const meta::InodeState& state;
  const std::set<Place>& places;
  const Author& author;
  Hlc now;
  bool alive = state.inode.nlink != 0;
  std::map<std::string, std::string> values = values_of(state);
};

}  // namespace

std::map<std::string, std::string> values_of(const meta::InodeState& state) {
  const meta::Inode& inode = state.inode;
  const Content content{inode.type, 0, inode.type == FileType::regular ? inode.size : 0, inode.rdev,
                        inode.target};
  std::map<std::string, std::string> values{{kContent, wire::encode_text(content)},
                                            {kMode, std::to_string(inode.mode)},
                                            {kOwner, std::to_string(inode.uid)},
                                            {kGroup, std::to_string(inode.gid)}};
  // A directory's mtime follows the arrival of its entries, which caches rely on.
  if (inode.type != FileType::directory) values[kMtime] = wire::encode_text(inode.modified);
  for (const auto& [name, value] : state.xattrs) values[kXattr + name] = "=" + value;
  return values;
}

void capture(ObjectId id, Record& record, const meta::InodeState& state, const std::set<Place>& places,
             const Author& author, Hlc now) {
  if (CFS_MUTANT(site_forgets_intent)) record.intended.clear();
  Capture{id, record, state, places, author, now}.run();
}

}  // namespace claudefs::site

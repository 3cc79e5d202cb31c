#include "manage/volume_policy.h"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "base/units.h"
#include "meta/feed.h"

namespace claudefs::manage {
namespace policy_table {
namespace {

using Value = std::string_view;
using Words = PolicyWords;
using Info = const VolumeInfo;
using Text = std::string;

constexpr u64 kHour = 3600, kDay = 86'400;

// Each is in the order of its enumeration.
constexpr std::array kSwitch = {"off", "on"};
constexpr std::array kDedupe = {"cluster", "volume", "off"};
constexpr std::array kNames = {"sync", "fast"};
constexpr std::array kPageCache = {"readers", "mappings", "all"};
constexpr std::array kTier = {"cache", "tiered", "off"};
constexpr std::array kAudit = {"off", "on", "opens"};

std::unexpected<Error> bad_value(std::string why = {}) {
  return fail(Errc::invalid_argument, std::move(why));
}

template <class T>
Result<void> take_choice(Value value, std::span<const char* const> choices, std::optional<T>& into) {
  const auto found = std::ranges::find(choices, value);
  if (found == choices.end()) return bad_value();
  into = static_cast<T>(found - choices.begin());
  return {};
}

template <class T>
Result<void> take_parsed(Result<T> parsed, std::optional<T>& into) {
  TRY_ASSIGN(into, std::move(parsed));
  return {};
}

Result<u64> seconds_within(Value value, u64 step, u64 max) {
  TRY_ASSIGN(const u64 seconds, parse_seconds(value));
  if (seconds != 0 && seconds % step == 0 && seconds <= max) return seconds;
  return bad_value(
      fmt::format("the time is a multiple of {0}, from {0} to {1}d", format_period(step), max / kDay));
}

using PrintedUnit = std::pair<std::string_view, u64>;
constexpr PrintedUnit kTimeUnits[] = {{"d", kDay}, {"h", kHour}, {"m", 60}, {"s", 1}};
constexpr PrintedUnit kSizeUnits[] = {{"TiB", 1024_GiB}, {"GiB", 1_GiB}, {"MiB", 1_MiB}};

// Exact, so that it can be passed to `volume set` again. Empty for 0.
Text in_largest_unit(u64 value, std::span<const PrintedUnit> units) {
  if (value == 0) return "";
  for (const auto& [name, size] : units)
    if (value % size == 0) return fmt::format("{}{}", value / size, name);
  return std::to_string(value);
}

Result<void> take_compression(Value value, Words& out) {
  constexpr std::string_view kZstd = "zstd:";
  codec::Compression& how = out.set.change.compression.emplace();
  if (value == "off") how = {codec::Compressor::none};
  if (value == "off" || value == "lz4") return {};
  if (value == "zstd") value = "zstd:3";
  if (!value.starts_with(kZstd)) return bad_value();
  how.by = codec::Compressor::zstd;
  const auto [end, error] = std::from_chars(value.begin() + kZstd.size(), value.end(), how.level);
  if (error != std::errc() || end != value.end()) return bad_value();
  return {};
}

Text compression_text(Info& info) {
  const codec::Compression how = info.volume.policy.compression;
  if (how.by == codec::Compressor::none) return "off";
  return how.by == codec::Compressor::lz4 ? "lz4" : fmt::format("zstd:{}", how.level);
}

Result<void> take_dedupe(Value value, Words& out) {
  if (value != "tenant") return take_choice(value, kDedupe, out.set.change.dedupe);
  out.dedupe_in_tenant = true;
  return {};
}

Result<void> take_trash(Value value, Words& out) {
  u32& hours = out.set.change.trash_hours.emplace(value == "on" ? meta::kTrashOfCluster : 0);
  if (value == "on" || value == "off") return {};
  TRY_ASSIGN(const u64 seconds, seconds_within(value, kHour, meta::kTrashHoursMost * kHour));
  hours = static_cast<u32>(seconds / kHour);
  return {};
}

Text trash_text(Info& info) {
  const u32 hours = info.volume.policy.trash_hours;
  if (hours == 0) return "off";
  return hours == meta::kTrashOfCluster ? "on" : in_largest_unit(hours * kHour, kTimeUnits);
}

Result<void> take_redundancy(Value value, Words& out) {
  meta::Redundancy& wanted = out.set.redundancy.emplace();
  if (value == "auto") return {};
  const auto [plus, first] = std::from_chars(value.begin(), value.end(), wanted.data_shards);
  if (first != std::errc() || plus == value.end() || *plus != '+') return bad_value();
  const auto [end, second] = std::from_chars(plus + 1, value.end(), wanted.parity_shards);
  if (second != std::errc() || end != value.end() || !wanted.is_set()) return bad_value();
  return {};
}

Result<void> take_tier_after(Value value, Words& out) {
  const bool is_bare = !value.empty() && value.find_first_not_of("0123456789") == value.npos;
  return take_parsed(seconds_within(Text(value) + (is_bare ? "d" : ""), kDay, meta::kTierAfterMost),
                     out.tier_after_seconds);
}

Text tier_after_text(Info& info) {
  return info.tier.use == meta::TierUse::tiered ? std::to_string(info.tier.after_seconds / kDay) : "";
}

Result<void> take_cache(Value value, Words& out) {
  TRY_ASSIGN(out.set.cache_bytes, parse_size(value));
  if (out.set.cache_bytes < meta::kCacheBytesMin) return bad_value("a cache has at least 1MiB");
  return {};
}

Result<void> take_ttl(Value value, Words& out) {
  return take_parsed(value == "off" ? Result<u64>(0) : seconds_within(value, 1, meta::kCacheTtlMax),
                     out.set.ttl_seconds);
}

Result<void> take_changes(Value value, Words& out) {
  out.set.feed_seconds = value == "on" ? meta::kDefaultFeedSeconds : 0;
  if (value == "on" || value == "off") return {};
  return take_parsed(seconds_within(value, 1, meta::kMaxFeedSeconds), out.set.feed_seconds);
}

Result<void> take_tenant(Value value, Words& out) {
  out.tenant = value;
  return {};
}

using enum PolicyKey::Who;
using enum PolicyKey::Clones;
constexpr bool kFixed = true;

constexpr PolicyKey kRows[] = {
    {"compression", "off|lz4|zstd[:LEVEL]", "client-side compression", tenants_too, inherited,
     take_compression, compression_text},
    {"encryption", "on|off", "client-side encryption of file data", administrators, inherited,
     [](Value value, Words& out) { return take_choice(value, kSwitch, out.set.change.encrypt); },
     [](Info& info) -> Text { return info.volume.policy.data.encrypt ? "on" : "off"; }},
    {"dedupe", "cluster|tenant|volume|off", "the deduplication domain", tenants_too, inherited, take_dedupe,
     [](Info& info) -> Text {
       return info.owner.shares_key ? "tenant" : meta::dedupe_name(info.volume.policy.data.dedupe);
     },
     kFixed},
    {"names", "sync|fast", "whether namespace operations wait until they are durable", tenants_too, inherited,
     [](Value value, Words& out) { return take_choice(value, kNames, out.set.change.names); },
     [](Info& info) -> Text { return kNames.at(std::to_underlying(info.volume.policy.names)); }},
    {"page-cache", "readers|mappings|all", "which descriptors of a mount use the kernel's page cache",
     tenants_too, inherited,
     [](Value value, Words& out) { return take_choice(value, kPageCache, out.set.page_cache); },
     [](Info& info) { return page_cache_name(info.page_cache); }},
    {"trash", "on|off|TIME", "how long deleted files are kept, such as 12h or 7d", tenants_too, inherited,
     take_trash, trash_text},
    {"ec", "auto|K+M", "erasure coding with K data and M parity strips", administrators, inherited,
     take_redundancy, [](Info& info) { return to_string(info.redundancy); }},
    {"tier", "cache|tiered|off", "what goes to the object store: all data, cold data or none", administrators,
     inherited, [](Value value, Words& out) { return take_choice(value, kTier, out.tier); },
     [](Info& info) -> Text { return kTier.at(std::to_underlying(info.tier.use)); }},
    {"tier-after", "DAYS", "with tier=tiered, the age at which data is cold (30)", administrators, inherited,
     take_tier_after, tier_after_text},
    {"cache", "SIZE", "a cache volume, which DELETES its least recently used files beyond that size",
     tenants_too, not_inherited, take_cache,
     [](Info& info) { return in_largest_unit(info.cache.bytes, kSizeUnits); }},
    {"ttl", "off|TIME", "a cache volume also deletes files unused for so long, such as 30m or 7d",
     tenants_too, not_inherited, take_ttl,
     [](Info& info) { return in_largest_unit(info.cache.ttl_seconds, kTimeUnits); }},
    {"snapshots", "off|INTERVAL:COUNT,...", "a snapshot schedule, such as 15m:4,1h:24,1d:30", tenants_too,
     not_inherited,
     [](Value value, Words& out) { return take_parsed(meta::parse_schedule(value), out.set.snapshots); },
     [](Info& info) { return info.snapshots.empty() ? "" : meta::format_schedule(info.snapshots); }},
    {"changes", "on|off|TIME", "how long the change feed keeps changes; on is 1d", administrators,
     not_inherited, take_changes, [](Info& info) { return in_largest_unit(info.feed_seconds, kTimeUnits); }},
    {"index", "on|off", "keep an index for query, find, du and report; it is not encrypted", administrators,
     not_inherited, [](Value value, Words& out) { return take_choice(value, kSwitch, out.set.index); },
     [](Info& info) -> Text { return info.indexed ? "on" : ""; }},
    {"audit", "on|opens|off", "record file changes, or also opens, in an audit log", administrators,
     inherited, [](Value value, Words& out) { return take_choice(value, kAudit, out.set.audit); },
     [](Info& info) -> Text {
       return info.audited == AuditPolicy::off ? "" : kAudit.at(std::to_underlying(info.audited));
     }},
    {"retention", "off|on|governance:PERIOD|compliance:PERIOD",
     "whether files can be retained, or all new ones are", administrators, not_inherited,
     [](Value value, Words& out) { return out.retention.take("retention", value); },
     [](Info& info) { return retention_policy_text(info.retention).at(0).second; }},
    {"retention-after", "PERIOD", "how long a new file must be closed and unchanged for that (10m)",
     administrators, not_inherited,
     [](Value value, Words& out) { return out.retention.take("retention-after", value); },
     [](Info& info) { return retention_policy_text(info.retention).at(1).second; }},
    {"retention-max", "PERIOD", "the longest period that anyone may set (100y)", administrators,
     not_inherited, [](Value value, Words& out) { return out.retention.take("retention-max", value); },
     [](Info& info) { return retention_policy_text(info.retention).at(2).second; }},
    {"tenant", "NAME", "its owner", administrators, inherited, take_tenant,
     [](Info& info) { return info.owner.tenant; }, kFixed},
};

Result<void> take_word(std::string_view word, Words& out) {
  const std::size_t equals = word.find('=');
  const PolicyKey* const row = find_policy_key(word.substr(0, equals));
  if (row == nullptr) {
    std::string keys;
    for (const PolicyKey& each : kRows) keys += fmt::format("{}{}", keys.empty() ? "" : ", ", each.key);
    return bad_value(fmt::format("'{}' is no policy; write KEY=VALUE with one of {}", word, keys));
  }
  const Result<void> taken = equals == word.npos ? bad_value() : row->parse(word.substr(equals + 1), out);
  if (taken) return {};
  const std::string& why = taken.error().text;
  return bad_value(fmt::format("'{}' is no policy; {}", word,
                               why.empty() ? fmt::format("write {}={}", row->key, row->syntax) : why));
}

Result<meta::TierPolicy> changed_tier(const Words& words, const meta::TierPolicy& now) {
  meta::TierPolicy out{words.tier.value_or(now.use), 0};
  if (out.use == meta::TierUse::tiered)
    out.after_seconds =
        words.tier_after_seconds.value_or(now.after_seconds == 0 ? meta::kTierAfterUsual : now.after_seconds);
  else if (words.tier_after_seconds)
    return bad_value(
        fmt::format("tier-after does not apply with tier={}: give both, as tier=tiered tier-after=30",
                    kTier.at(std::to_underlying(out.use))));
  return out;
}

}  // namespace
}  // namespace policy_table

std::span<const PolicyKey> policy_keys() { return policy_table::kRows; }

const PolicyKey* find_policy_key(std::string_view key) {
  const auto found = std::ranges::find(policy_keys(), key, &PolicyKey::key);
  return found == policy_keys().end() ? nullptr : &*found;
}

std::optional<meta::NameSync> name_sync_of(std::string_view text) {
  std::optional<meta::NameSync> names;
  (void)policy_table::take_choice(text, policy_table::kNames, names);
  return names;
}

std::optional<meta::PageCachePolicy> page_cache_named(std::string_view text) {
  std::optional<meta::PageCachePolicy> policy;
  (void)policy_table::take_choice(text, policy_table::kPageCache, policy);
  return policy;
}

std::string page_cache_name(meta::PageCachePolicy policy) {
  // A mount treats the value of a later release as the default.
  return policy_table::kPageCache.at(policy > meta::PageCachePolicy::all ? 0 : std::to_underlying(policy));
}

Result<PolicyWords> parse_policy(const std::vector<std::string>& words) {
  PolicyWords out;
  for (const std::string& word : words) TRY(policy_table::take_word(word, out));
  return out;
}

Result<meta::PolicySet> PolicyWords::applied_to(const VolumeInfo& now) const {
  meta::PolicySet out = set;
  if (tier || tier_after_seconds) {
    TRY_ASSIGN(out.tier, policy_table::changed_tier(*this, now.tier));
  }
  if (retention.empty()) return out;
  TRY_ASSIGN(const meta::RetentionPolicy wanted, retention.applied_to(now.retention));
  if (wanted.enabled || now.retention.enabled) out.retention = wanted;
  return out;
}

std::string policy_help(bool of_a_new_volume) {
  std::string out = "its policies, each KEY=VALUE:";
  for (const PolicyKey& row : policy_keys())
    if (of_a_new_volume || !row.fixed_at_creation)
      out += fmt::format("\n{}={}: {}{}", row.key, row.syntax, row.help,
                         row.fixed_at_creation ? "; fixed at creation" : "");
  return out;
}

std::vector<std::pair<std::string, std::string>> VolumeInfo::policy() const {
  std::vector<std::pair<std::string, std::string>> all;
  for (const PolicyKey& row : policy_keys()) all.emplace_back(row.key, row.print(*this));
  return all;
}

}  // namespace claudefs::manage

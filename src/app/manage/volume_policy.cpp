#include "app/manage/volume_policy.h"

#include <charconv>

#include <fmt/format.h>

#include "app/reports/text.h"
#include "meta/feed.h"

namespace claudefs::app {
namespace {

std::string text_of(const codec::Compression& how) {
  if (how.by == codec::Compressor::none) return "off";
  return how.by == codec::Compressor::lz4 ? "lz4" : fmt::format("zstd:{}", how.level);
}

// Off, lz4, zstd or zstd:LEVEL. The servers check the level.
std::optional<codec::Compression> compression_of(std::string_view text) {
  if (text == "off") return codec::Compression{codec::Compressor::none};
  if (text == "lz4") return codec::Compression{};
  if (text == "zstd") text = "zstd:3";
  constexpr std::string_view kZstd = "zstd:";
  if (!text.starts_with(kZstd)) return std::nullopt;
  text.remove_prefix(kZstd.size());
  u8 level = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), level);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return codec::Compression{codec::Compressor::zstd, level};
}

std::string trash_text(u32 hours) {
  if (hours == 0) return "off";
  if (hours == meta::kTrashOfCluster) return "on";
  return hours % 24 == 0 ? fmt::format("{}d", hours / 24) : fmt::format("{}h", hours);
}

// On, off, or a number of hours (h) or days (d). The servers check the maximum.
std::optional<u32> trash_of(std::string_view text) {
  if (text == "on") return meta::kTrashOfCluster;
  if (text == "off") return 0;
  u32 count = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), count);
  const std::string_view unit = text.substr(static_cast<std::size_t>(end - text.data()));
  if (error != std::errc() || count == 0 || count > meta::kTrashHoursMost || (unit != "h" && unit != "d"))
    return std::nullopt;
  return unit == "d" ? count * 24 : count;
}

// Auto, or K+M. The servers check whether there are enough nodes.
std::optional<meta::Redundancy> redundancy_of(std::string_view text) {
  if (text == "auto") return meta::Redundancy{};
  meta::Redundancy out;
  const char* const end = text.data() + text.size();
  const auto [plus, first] = std::from_chars(text.data(), end, out.data_shards);
  if (first != std::errc() || plus == end || *plus != '+') return std::nullopt;
  const auto [at, second] = std::from_chars(plus + 1, end, out.parity_shards);
  if (second != std::errc() || at != end || !out.is_set()) return std::nullopt;
  return out;
}

const char* on_or_off(bool on) { return on ? "on" : "off"; }
std::optional<bool> switch_of(std::string_view text) {
  if (text != "on" && text != "off") return std::nullopt;
  return text == "on";
}

std::optional<AuditPolicy> audit_policy_of(std::string_view value) {
  if (value == "opens") return AuditPolicy::opens;
  if (value == "on") return AuditPolicy::changes;
  return value == "off" ? std::optional(AuditPolicy::off) : std::nullopt;
}

std::optional<meta::Dedupe> dedupe_of(std::string_view text) {
  if (text == "cluster") return meta::Dedupe::cluster;
  if (text == "volume") return meta::Dedupe::volume;
  if (text == "off") return meta::Dedupe::off;
  return std::nullopt;
}

const char* text_of(meta::TierUse tier) {
  if (tier == meta::TierUse::off) return "off";
  return tier == meta::TierUse::tiered ? "tiered" : "cache";
}
std::optional<meta::TierUse> tier_use_of(std::string_view text) {
  for (const meta::TierUse tier : {meta::TierUse::cache, meta::TierUse::tiered, meta::TierUse::off})
    if (text == text_of(tier)) return tier;
  return std::nullopt;
}
// Returns seconds.
std::optional<u64> tier_after_of(std::string_view days) {
  u32 count = 0;
  const auto [end, error] = std::from_chars(days.data(), days.data() + days.size(), count);
  if (error != std::errc() || end != days.data() + days.size() || count == 0 ||
      count > meta::kTierAfterMost / 86400)
    return std::nullopt;
  return u64{count} * 86400;
}

using PolicyUnit = std::pair<std::string_view, u64>;
constexpr PolicyUnit kTtlUnits[] = {{"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}};
constexpr PolicyUnit kCacheUnits[] = {{"TiB", 1024_GiB}, {"GiB", 1_GiB}, {"MiB", 1_MiB}};

// Exact, so that it can be passed to `volume set` again.
std::string in_largest_unit(u64 value, std::span<const PolicyUnit> units) {
  for (const auto& [name, size] : units)
    if (value % size == 0) return fmt::format("{}{}", value / size, name);
  return std::to_string(value);
}

std::optional<u64> cache_bytes_of(std::string_view text) {
  const u64 bytes = parse_size(text).value_or(0);
  return bytes < meta::kCacheBytesMin ? std::nullopt : std::optional(bytes);
}

// Returns seconds.
std::optional<u64> ttl_of(std::string_view text) {
  if (text == "off") return 0;
  u64 count = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), count);
  if (error != std::errc() || count == 0) return std::nullopt;
  for (const auto& [name, seconds] : kTtlUnits)
    if (std::string_view(end, text.data() + text.size()) == name && count <= meta::kCacheTtlMax / seconds)
      return count * seconds;
  return std::nullopt;
}

const char* text_of(meta::NameSync names) { return names == meta::NameSync::fast ? "fast" : "sync"; }
// Returns false if the key or the value is unknown.
bool take_word(std::string_view key, std::string_view value, PolicyWords& out) {
  const auto take = [](auto& into, auto read) {
    if (read) into = read;
    return read.has_value();
  };
  if (key == "compression") return take(out.change.compression, compression_of(value));
  if (key == "encryption") return take(out.change.encrypt, switch_of(value));
  if (key == "index") return take(out.index, switch_of(value));
  if (key == "audit") return take(out.audit, audit_policy_of(value));
  if (key == "tenant") return take(out.tenant, std::optional<std::string>(value));
  if (key == "dedupe" && value == "tenant") return out.dedupe_in_tenant = true;
  if (key == "dedupe") return take(out.change.dedupe, dedupe_of(value));
  if (key == "names") return take(out.change.names, name_sync_of(value));
  if (key == "trash") return take(out.change.trash_hours, trash_of(value));
  if (key == "tier") return take(out.tier, tier_use_of(value));
  if (key == "tier-after") return take(out.tier_after_seconds, tier_after_of(value));
  if (key == "cache") return take(out.cache_bytes, cache_bytes_of(value));
  if (key == "ttl") return take(out.ttl_seconds, ttl_of(value));
  if (key == "changes")
    return take(out.feed_seconds, value == "on" ? meta::kDefaultFeedSeconds : ttl_of(value));
  if (key == "ec") return take(out.redundancy, redundancy_of(value));
  return false;
}

}  // namespace

std::optional<meta::NameSync> name_sync_of(std::string_view text) {
  if (text == "sync") return meta::NameSync::sync;
  if (text == "fast") return meta::NameSync::fast;
  return std::nullopt;
}

Result<PolicyWords> parse_policy(const std::vector<std::string>& words) {
  PolicyWords out;
  for (const std::string_view word : words) {
    const std::size_t equals = word.find('=');
    if (word.starts_with("snapshots=")) {
      TRY_ASSIGN(out.snapshots, meta::parse_schedule(word.substr(equals + 1)));
      continue;
    }
    if (word.starts_with("retention") && equals != std::string_view::npos) {
      TRY(out.retention.take(word.substr(0, equals), word.substr(equals + 1)));
      continue;
    }
    if (equals != std::string_view::npos && take_word(word.substr(0, equals), word.substr(equals + 1), out))
      continue;
    return fail(
        Errc::invalid_argument,
        fmt::format("'{}' is no policy; there are compression=off|lz4|zstd[:1-{}], "
                    "encryption=on|off, dedupe=cluster|volume|off, names=sync|fast, "
                    "trash=on|off|HOURSh|DAYSd (of {} days at most), ec=auto|K+M, "
                    "tenant=NAME, cache=SIZE (1MiB or more), ttl=off|TIME (such as 90s, 30m, 12h or 7d), "
                    "changes=on|off|TIME, index=on|off, audit=on|opens|off, retention=off|on|MODE:PERIOD, "
                    "snapshots=off|INTERVAL:COUNT,..., tier=cache|tiered|off and tier-after=DAYS (1 to {})",
                    word, codec::kZstdLevelMost, meta::kTrashHoursMost / 24, meta::kTierAfterMost / 86400));
  }
  return out;
}

Result<std::optional<meta::TierPolicy>> PolicyWords::tier_policy(const meta::TierPolicy& now) const {
  if (!tier && !tier_after_seconds) return std::nullopt;
  meta::TierPolicy out{tier.value_or(now.use), 0};
  if (out.use == meta::TierUse::tiered) {
    const u64 before = now.after_seconds == 0 ? meta::kTierAfterUsual : now.after_seconds;
    out.after_seconds = tier_after_seconds.value_or(before);
  } else if (tier_after_seconds) {
    return fail(
        Errc::invalid_argument,
        fmt::format("tier-after says when content leaves flash with tier=tiered; with tier={} there is "
                    "no such time: give both, as tier=tiered tier-after=30",
                    text_of(out.use)));
  }
  return out;
}

std::string policy_help(bool of_a_new_volume) {
  std::string out =
      "how it is kept, each KEY=VALUE:\n"
      "compression=off|lz4|zstd[:LEVEL]\n"
      "encryption=on|off\n"
      "names=sync|fast: whether programs wait until a change of names is durable\n"
      "trash=on|off|HOURSh|DAYSd: how long what is removed is kept\n"
      "snapshots=off|INTERVAL:COUNT,...: a snapshot schedule, such as 15m:4,1h:24,1d:30\n"
      "changes=on|off|TIME: how long the change feed keeps changes; on is 1d\n"
      "index=on|off: keep an index for query, find, du and report; it is not encrypted\n"
      "audit=on|opens|off: record file changes, or also opens, in an audit log\n"
      "retention=off|on|governance:PERIOD|compliance:PERIOD: whether files can be retained, or all new ones "
      "are\n"
      "retention-after=PERIOD: how long a new file must be closed and unchanged for that (10m)\n"
      "retention-max=PERIOD: the longest period that anyone may set (100y)\n"
      "ec=auto|K+M: of K+M shards any M may be lost\n"
      "cache=SIZE: a cache volume, which DELETES its least recently used files beyond that size\n"
      "ttl=off|TIME: a cache volume also deletes files unused for so long, such as 30m or 7d\n"
      "tier=cache|tiered|off: what goes to the object store: all, what is unused, nothing\n"
      "tier-after=DAYS: for how long it is unused then, with tier=tiered (30)";
  if (of_a_new_volume)
    out +=
        "\ntenant=NAME: its owner, for good\ndedupe=cluster|tenant|volume|off: who shares stored content "
        "with it, for good";
  return out;
}

std::vector<std::pair<std::string, std::string>> policy_text(
    const meta::VolumePolicy& policy, meta::Redundancy redundancy, const meta::TierPolicy& tier,
    const meta::CachePolicy& cache, const meta::Schedule& snapshots, u64 feed_seconds) {
  const bool waits = tier.use == meta::TierUse::tiered;
  return {
      {"compression", text_of(policy.compression)},
      {"encryption", on_or_off(policy.data.encrypt)},
      {"dedupe", meta::dedupe_name(policy.data.dedupe)},
      {"names", text_of(policy.names)},
      {"trash", trash_text(policy.trash_hours)},
      {"ec", to_string(redundancy)},
      {"tier", text_of(tier.use)},
      {"tier-after", waits ? std::to_string(tier.after_seconds / 86400) : ""},
      {"cache", cache.bytes == 0 ? "" : in_largest_unit(cache.bytes, kCacheUnits)},
      {"ttl", cache.ttl_seconds == 0 ? "" : in_largest_unit(cache.ttl_seconds, kTtlUnits)},
      {"snapshots", snapshots.empty() ? "" : meta::format_schedule(snapshots)},
      {"changes", feed_seconds == 0 ? "" : in_largest_unit(feed_seconds, kTtlUnits)},
  };
}

}  // namespace claudefs::app

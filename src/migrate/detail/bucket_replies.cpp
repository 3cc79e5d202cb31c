#include "migrate/detail/bucket_replies.h"

#include <charconv>
#include <chrono>
#include <functional>

#include <fmt/format.h>

#include "base/percent_encode.h"
#include "objects/xml_reader.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kElementPathMax = 256;

// Calls `visit` at the end of each element.
Result<void> walk_xml(std::string_view xml,
                      const std::function<void(const std::string& path, std::string text)>& visit) {
  std::string path, text;
  const auto on_start = [&](std::string_view name) -> Result<void> {
    path.append("/").append(name);
    text.clear();
    if (path.size() > kElementPathMax) return fail(Errc::too_big);
    return {};
  };
  const auto on_text = [&](std::string_view piece) { text += piece; };
  const auto on_end = [&] {
    visit(path, std::exchange(text, {}));
    path.resize(path.rfind('/'));
  };
  if (objects::read_xml(xml, {on_start, on_text, on_end})) return {};
  return fail(Errc::corrupt, "the reply is not the XML of an S3 server; check --endpoint");
}

template <class T>
bool read_number(std::string_view text, T& number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size();
}

// 2026-01-31T12:00:00.000Z, in whole seconds: stores differ in the rest between requests.
bool read_time(std::string_view text, meta::Time& time) {
  u16 part[6];
  if (text.size() < 20 || !read_number(text.substr(0, 4), part[0])) return false;
  for (std::size_t i = 1; i < 6; ++i)
    if (!read_number(text.substr(2 + 3 * i, 2), part[i])) return false;
  using namespace std::chrono;
  const year_month_day date{year(part[0]), month(part[1]), day(part[2])};
  if (!date.ok()) return false;
  time = {sys_seconds(sys_days(date)).time_since_epoch().count() + part[3] * 3600 + part[4] * 60 + part[5],
          0};
  return true;
}

bool decode_key(std::string& key) {
  std::optional<std::string> plain = try_percent_decode(key, true);
  if (plain) key = std::move(*plain);
  return plain.has_value();
}

}  // namespace

Result<BucketPage> parse_bucket_page(std::string_view xml) {
  constexpr std::string_view kRoot = "/ListBucketResult";
  BucketPage page;
  std::vector<Entry> prefixes;
  std::map<std::string, std::string> fields;  // by path below the root
  bool valid = true;
  TRY(walk_xml(xml, [&](const std::string& path, std::string text) {
    const std::string below = path.substr(std::min(path.size(), kRoot.size()));
    valid &= path.starts_with(kRoot);
    if (below == "/CommonPrefixes/Prefix") {
      prefixes.push_back({.name = std::move(text), .inode = {.type = FileType::directory}});
    } else if (below == "/Contents") {
      Entry& entry = page.entries.emplace_back(Entry{.inode = {.type = FileType::regular, .nlink = 1}});
      entry.name = std::exchange(fields["/Contents/Key"], {});
      entry.etag = std::exchange(fields["/Contents/ETag"], {});
      valid &= read_number(std::exchange(fields["/Contents/Size"], {}), entry.inode.size) &&
               read_time(std::exchange(fields["/Contents/LastModified"], {}), entry.inode.modified) &&
               entry.etag.find_first_of("\r\n") == std::string::npos;
      entry.inode.accessed = entry.inode.changed = entry.inode.modified;
    } else {
      fields[below] = std::move(text);
    }
  }));
  std::ranges::move(prefixes, std::back_inserter(page.entries));
  for (Entry& entry : page.entries)
    valid &= !entry.name.empty() && (fields["/EncodingType"] != "url" || decode_key(entry.name));
  // A listing that ends early would make --delete remove the rest.
  if (fields["/IsTruncated"] != "false") valid &= !(page.next = fields["/NextContinuationToken"]).empty();
  if (!valid) return fail(Errc::corrupt, "the store's listing is incomplete; it must support ListObjectsV2");
  return page;
}

std::string format_mtime(meta::Time time) { return fmt::format("{}.{:09}", time.seconds, time.nanoseconds); }

std::optional<meta::Time> parse_mtime(std::string_view text) {
  const std::size_t point = std::min(text.find('.'), text.size());
  std::string fraction(text.substr(std::min(point + 1, text.size())));
  fraction.resize(9, '0');
  meta::Time time;
  if (!read_number(text.substr(0, point), time.seconds) || !read_number(fraction, time.nanoseconds))
    return std::nullopt;
  return time;
}

Result<std::string> find_element(std::string_view xml, std::string_view path) {
  std::optional<std::string> found;
  xml.remove_prefix(std::min(xml.find('<'), xml.size()));  // a store may send spaces while it works
  TRY(walk_xml(xml, [&](const std::string& at, std::string text) {
    if (at == path) found = std::move(text);
  }));
  if (!found) return fail(Errc::corrupt, fmt::format("the store's reply has no {}", path));
  return std::move(*found);
}

}  // namespace claudefs::migrate

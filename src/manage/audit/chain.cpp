#include "manage/audit/chain.h"

#include <fmt/format.h>

#include "web/route.h"

namespace claudefs::manage::audit {

std::string encode_record(nlohmann::json record) {
  constexpr std::size_t kMaxValueBytes = 4096;
  if (std::string text = web::to_text(record); text.size() <= meta::kMaxAuditRecordBytes) return text;
  for (nlohmann::json& value : record) {
    const std::string text = value.is_string() ? value.get<std::string>() : web::to_text(value);
    if (text.size() <= kMaxValueBytes) continue;
    const std::string beginning = text.substr(0, kMaxValueBytes / 4);  // escapes make it longer
    value = value.is_string() ? nlohmann::json(beginning) : nlohmann::json{{"beginning", beginning}};
  }
  record["truncated"] = true;
  return web::to_text(record);
}

Result<Line> parse_line(std::string_view text) {
  nlohmann::json json = web::parse_shallow(text);
  if (!json.is_object() || !json["seq"].is_number_unsigned() || json["seq"] == 0 ||
      !json["time"].is_number_integer() || !json["prev"].is_string() || !json["hash"].is_string() ||
      !json["record"].is_object())
    return fail(Errc::corrupt, "a line is no audit record");
  Line line{json["seq"], json["time"], json["prev"], json["hash"], std::move(json["record"])};
  const std::string_view hashed = text.substr(0, text.rfind(meta::kAuditHashMember));
  if (text != fmt::format("{}{}{}\"}}", hashed, meta::kAuditHashMember, meta::audit_hash(hashed)))
    return fail(Errc::corrupt, fmt::format("record {} was edited", line.seq));
  return line;
}

Result<void> Chain::add(std::string_view text) {
  if (text.ends_with('\r')) text.remove_suffix(1);  // an export that has passed through Windows
  Result<Line> line = parse_line(text);
  if (!line && first_ != 0) line.error().text += fmt::format(", after record {}", last_.seq);
  if (!line) return fail(line.error());
  if (first_ != 0 && line->seq != last_.seq + 1)
    return fail(Errc::corrupt,
                fmt::format("record {} follows record {}: there is a gap", line->seq, last_.seq));
  if (first_ != 0 && line->prev != last_.hash)
    return fail(Errc::corrupt,
                fmt::format("record {} was replaced: the next one does not follow from it", last_.seq));
  if (first_ == 0) first_ = line->seq;
  last_ = std::move(*line);
  return {};
}

Result<std::string> Chain::check_is_whole_export() const {
  nlohmann::json record = last_.record;
  if (first_ == 0 || record["action"] != kExportAction || !record["arguments"].is_object() ||
      !record["arguments"]["log"].is_string())
    return fail(Errc::corrupt, fmt::format("it is truncated after record {}", last_.seq));
  if (record["arguments"]["first"] != first_)
    return fail(Errc::corrupt, fmt::format("the records before {} are missing", first_));
  return record["arguments"]["log"].get<std::string>();
}

}  // namespace claudefs::manage::audit

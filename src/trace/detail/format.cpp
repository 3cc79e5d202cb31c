#include "trace/format.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace claudefs::trace {
namespace {

using nlohmann::json;

enum OtlpSpanKind : u8 { kInternal = 1, kServer = 2, kClient = 3 };
constexpr int kOtlpStatusError = 2;

std::string process_name(NodeId node) {
  return node == NodeId{} ? "another client" : fmt::format("node {}", node.value);
}

void append_subtree(const runtime::TraceRecord& trace, u32 index, std::size_t depth, i64 offset_ns,
                    std::string& out) {
  const runtime::SpanRecord& span = trace.spans[index];
  std::string text = span.name;
  if (!span.detail.empty()) text += " " + span.detail;
  if (span.node) text += " on " + process_name(*span.node);
  if (span.links.size() > 1) text += fmt::format(" for {} operations", span.links.size());
  if (!span.error.empty()) text += ": " + span.error;
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
  out += fmt::format("{:10.3f} {:10.3f}  {}{}\n", static_cast<double>(offset_ns + span.start_ns) / 1e6,
                     static_cast<double>(span.duration_ns) / 1e6, std::string(2 * depth, ' '), text);
  for (u32 child = index + 1; child < trace.spans.size(); ++child)
    if (trace.spans[child].parent == index) append_subtree(trace, child, depth + 1, offset_ns, out);
}

json otlp_attribute(const char* key, const std::string& value) {
  return {{"key", key}, {"value", {{"stringValue", value}}}};
}

json otlp_ids(runtime::SpanId id) {
  return {{"traceId", fmt::format("{:032x}", id.trace)},
          {"spanId", fmt::format("{:016x}", id.trace + id.index)}};
}

json otlp_span(const runtime::TraceRecord& trace, u32 index) {
  const runtime::SpanRecord& span = trace.spans[index];
  json out = otlp_ids({trace.id, index});
  if (index != 0) out["parentSpanId"] = otlp_ids({trace.id, span.parent})["spanId"];
  out["name"] = span.name;
  out["kind"] = int{index == 0 || span.node ? kServer : span.name == "rpc" ? kClient : kInternal};
  out["startTimeUnixNano"] = std::to_string(trace.start_unix_ns + span.start_ns);
  out["endTimeUnixNano"] = std::to_string(trace.start_unix_ns + span.start_ns + span.duration_ns);
  if (!span.detail.empty()) out["attributes"].push_back(otlp_attribute("claudefs.detail", span.detail));
  if (!span.error.empty()) out["status"] = {{"code", kOtlpStatusError}, {"message", span.error}};
  for (const runtime::SpanId& link : span.links) out["links"].push_back(otlp_ids(link));
  return out;
}

}  // namespace

std::string format_tree(const runtime::TraceRecord& trace, i64 origin_unix_ns) {
  std::string out;
  if (!trace.spans.empty()) append_subtree(trace, 0, 0, trace.start_unix_ns - origin_unix_ns, out);
  if (trace.dropped_spans != 0) out += fmt::format("{:25}({} more spans)\n", "", trace.dropped_spans);
  return out;
}

std::string format_otlp(std::span<const runtime::TraceRecord> traces, const std::string& client) {
  std::map<std::optional<NodeId>, json> by_process;
  for (const runtime::TraceRecord& trace : traces) {
    std::vector<std::optional<NodeId>> nodes(trace.spans.size());
    for (u32 i = 0; i < trace.spans.size(); ++i) {
      const runtime::SpanRecord& span = trace.spans[i];
      nodes[i] = span.node || span.parent >= i ? span.node : nodes[span.parent];
      by_process[nodes[i]].push_back(otlp_span(trace, i));
    }
  }
  json resources = json::array();
  for (auto& [node, spans] : by_process) {
    json& resource = resources.emplace_back();
    resource["resource"]["attributes"] = json::array(
        {otlp_attribute("service.name", node && *node != NodeId{} ? "claudefs-node" : "claudefs-client"),
         otlp_attribute("service.instance.id", node ? process_name(*node) : client)});
    resource["scopeSpans"][0]["scope"]["name"] = "claudefs";
    resource["scopeSpans"][0]["spans"] = std::move(spans);
  }
  return json{{"resourceSpans", std::move(resources)}}.dump(-1, ' ', false, json::error_handler_t::replace);
}

}  // namespace claudefs::trace

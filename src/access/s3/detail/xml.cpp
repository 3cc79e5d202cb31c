#include "access/s3/detail/xml.h"

#include <algorithm>

#include "access/s3/detail/fault.h"
#include "access/s3/detail/text.h"
#include "objects/xml_reader.h"

namespace claudefs::access::s3 {

const XmlElement* XmlElement::find(std::string_view child) const {
  const auto found = std::ranges::find(children, child, &XmlElement::name);
  return found == children.end() ? nullptr : &*found;
}

std::string XmlElement::text_of(std::string_view child) const {
  const XmlElement* found = find(child);
  return found == nullptr ? std::string() : found->text;
}

std::vector<const XmlElement*> XmlElement::all(std::string_view child) const {
  std::vector<const XmlElement*> out;
  for (const XmlElement& each : children)
    if (each.name == child) out.push_back(&each);
  return out;
}

Result<XmlElement> parse_xml(std::string_view document, std::string_view root) {
  std::vector<XmlElement> open(1);  // the first receives the root
  std::size_t elements = 0;
  const auto on_start = [&](std::string_view name) -> Result<void> {
    open.push_back({.name = std::string(name.substr(name.rfind(':') + 1))});
    if (open.size() <= kMaxXmlDepth + 1 && ++elements <= kMaxXmlElements) return {};
    return fail(Errc::too_big,
                fmt::format("it has over {} levels or {} elements", kMaxXmlDepth, kMaxXmlElements));
  };
  const auto on_text = [&](std::string_view text) { open.back().text += text; };
  const auto on_end = [&] {
    open[open.size() - 2].children.push_back(std::move(open.back()));
    open.pop_back();
  };
  if (const Result<void> read = objects::read_xml(document, {on_start, on_text, on_end}); !read)
    return malformed_xml("the body is not valid XML: " + read.error().text);
  XmlElement& top = open.front().children.front();
  if (top.name != root) return malformed_xml(fmt::format("the root element must be {}", root));
  return std::move(top);
}

XmlWriter::XmlWriter(std::string root, bool with_namespace) : out_(kXmlDeclaration) {
  out_ +=
      fmt::format("<{}{}>", root, with_namespace ? " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"" : "");
  open_.push_back(std::move(root));
}

XmlWriter& XmlWriter::open(std::string name, std::string_view attributes) {
  out_.append("<").append(name).append(attributes).append(">");
  open_.push_back(std::move(name));
  return *this;
}

XmlWriter& XmlWriter::close() {
  out_.append("</").append(open_.back()).append(">");
  open_.pop_back();
  return *this;
}

XmlWriter& XmlWriter::add(std::string_view name, std::string_view content) {
  return open(std::string(name)).text(content).close();
}

XmlWriter& XmlWriter::text(std::string_view content) {
  while (!content.empty()) {
    const char c = content.front();
    const std::size_t length = utf8_length(content);
    if (length == 0)
      out_ += "\xef\xbf\xbd";
    else if (c == '&' || c == '<' || c == '>' || c == '"')
      out_ += c == '&' ? "&amp;" : c == '<' ? "&lt;" : c == '>' ? "&gt;" : "&quot;";
    else if (static_cast<u8>(c) < ' ')
      out_ += fmt::format("&#x{:X};", static_cast<u8>(c));
    else
      out_ += content.substr(0, length);
    content.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return *this;
}

http::Response XmlWriter::finish(unsigned status) {
  while (!open_.empty()) close();
  return http::make_response(status, std::move(out_), "application/xml");
}

}  // namespace claudefs::access::s3

// Reads the XML of S3 requests and replies with Expat. A module that includes this links PkgConfig::expat;
// objects/ itself does not, so that the client library needs no Expat.
#pragma once

#include <expat.h>

#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "base/result.h"

namespace claudefs::objects {

struct XmlHandlers {
  // An error ends the reading, but on_end may still be called for this element.
  std::function<Result<void>(std::string_view name)> on_start;
  std::function<void(std::string_view text)> on_text;  // a text may come in several pieces
  std::function<void()> on_end;
};

// Refuses a DOCTYPE, and with it all entities. Errors: corrupt, and those of on_start.
inline Result<void> read_xml(std::string_view document, const XmlHandlers& handlers) {
  struct Reader {
    const XmlHandlers& handlers;
    std::unique_ptr<XML_ParserStruct, decltype(&XML_ParserFree)> parser;
    Result<void> outcome;

    static Reader& of(void* data) { return *static_cast<Reader*>(data); }
    void stop_on_error(Result<void> result) {
      if (result) return;
      outcome = std::move(result);
      XML_StopParser(parser.get(), XML_FALSE);
    }
  };
  Reader reader{handlers, {XML_ParserCreate(nullptr), XML_ParserFree}, {}};
  XML_Parser parser = reader.parser.get();
  XML_SetUserData(parser, &reader);
  XML_SetStartElementHandler(parser, [](void* data, const char* name, const char**) {
    Reader::of(data).stop_on_error(Reader::of(data).handlers.on_start(name));
  });
  XML_SetEndElementHandler(parser, [](void* data, const char*) { Reader::of(data).handlers.on_end(); });
  XML_SetCharacterDataHandler(parser, [](void* data, const char* text, int length) {
    Reader::of(data).handlers.on_text({text, static_cast<std::size_t>(length)});
  });
  XML_SetStartDoctypeDeclHandler(parser, [](void* data, const char*, const char*, const char*, int) {
    Reader::of(data).stop_on_error(fail(Errc::corrupt, "a DOCTYPE is not allowed"));
  });
  const XML_Status status = XML_Parse(parser, document.data(), static_cast<int>(document.size()), XML_TRUE);
  if (status == XML_STATUS_OK || !reader.outcome) return std::move(reader.outcome);
  return fail(Errc::corrupt, XML_ErrorString(XML_GetErrorCode(parser)));
}

}  // namespace claudefs::objects

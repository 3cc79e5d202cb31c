// Goal: any result page is refused or has whole rows, and any escaped name is valid UTF-8.
#include "search/query.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::search;
  std::string text(reinterpret_cast<const char*>(data), size);
  if (const auto rows = parse_rows({.columns = {Column()}, .rows = text}))
    for (const Row& row : *rows) CFS_CHECK(row.size() == 1);
  CFS_CHECK(blob_bytes(text).size() <= size);
  text = escape_invalid_utf8(text);
  std::erase_if(text, [](unsigned char c) { return c < ' ' || c == '"' || c == '\\'; });
  const ResultPage page{.columns = {Column()}, .rows = "{\"r\":[\"" + text + "\"]}"};
  CFS_CHECK(parse_rows(page).has_value());
  return 0;
}

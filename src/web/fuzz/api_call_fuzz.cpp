// Goal: a handler can read every field of an accepted body without an exception, and a matched path has
// exactly one segment in place of {}.
#include <cstdint>

#include "base/check.h"
#include "web/route.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::web;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto id = match_path("/a/{}/b", text))
    CFS_CHECK(!id->empty() && !id->contains('/') && text == "/a/" + *id + "/b");
  CFS_CHECK(parse_number("limit", text, 1000).value_or(0) <= 1000);
  const std::vector<Field> fields = {{"t", Field::text, true},
                                     {"n", Field::number},
                                     {"l", Field::texts},
                                     {"d", Field::decimal},
                                     {"f", Field::flag}};
  if (const auto body = parse_body(text, fields)) {
    Call call;
    call.body = *body;
    CFS_CHECK(call.text("t") && call.number("n").value_or(0) >= 0);
    CFS_CHECK(call.texts("l").size() <= size && call.number_in("n", 1, 9, 1).value_or(1) <= 9);
    CFS_CHECK((call.flag("f") || call.decimal("d") != 0) <= (body->size() > 1));
    CFS_CHECK(parse_body(to_text(*body), fields).value() == *body);
  }
  return 0;
}

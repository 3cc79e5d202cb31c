#include "base/ids.h"

namespace claudefs {

fmt::format_parse_context::iterator IdFormatter::parse_at_run_time(fmt::format_parse_context& context) {
  return fmt::formatter<u64>::parse(context);
}

fmt::appender IdFormatter::format_number(u64 number, fmt::format_context& context) const {
  return fmt::formatter<u64>::format(number, context);
}

}  // namespace claudefs

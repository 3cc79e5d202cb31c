#include "net/birth.h"

#include <algorithm>
#include <utility>

#include <fmt/chrono.h>
#include <fmt/format.h>

namespace claudefs::net {
namespace {

constexpr int kRandomBits = 24;
constexpr u64 kLastSecond = 253'402'300'799;  // of the year 9999

std::string when(Birth birth) {
  if (birth == Birth::first_release) return "under the first release";
  const u64 second = std::min(std::to_underlying(birth) >> kRandomBits, kLastSecond);
  return fmt::format("at {:%F %T} UTC", fmt::gmtime(static_cast<std::time_t>(second)));
}

}  // namespace

Birth make_birth(runtime::Env& env) {
  const auto second = static_cast<u64>(std::max<i64>(env.wall_now().ns / 1'000'000'000, 1));
  return Birth{second << kRandomBits | env.random().next() >> (64 - kRandomBits)};
}

std::string other_birth_text(std::string_view who, Birth theirs, Birth own, bool is_node) {
  return fmt::format(
      "this cluster was begun twice: {} is of the one that began {}, this process of the one "
      "that began {}. {}",
      who, when(theirs), when(own),
      is_node ? "Stop the nodes of the one that you do not want, and empty their directories"
              : "If the other one is the right one, mount or start this again");
}

}  // namespace claudefs::net

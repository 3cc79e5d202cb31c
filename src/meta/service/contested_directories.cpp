#include "meta/service/contested_directories.h"

#include <algorithm>

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;

constexpr u32 kTurnsToContest = 8;
constexpr runtime::Duration kNextTurnWithin = 200ms;
constexpr runtime::Duration kContestedFor = 1s;  // without a turn

}  // namespace

void ContestedDirectories::note_change(InodeId directory, SessionId session, runtime::Instant now) {
  Directory& known = directories_[directory];
  if (known.last_writer != SessionId{} && known.last_writer != session) {
    const bool continues =
        now - known.last_turn < (known.turns == kTurnsToContest ? kContestedFor : kNextTurnWithin);
    known.turns = continues ? std::min(known.turns + 1, kTurnsToContest) : 1;
    known.last_turn = now;
  }
  known.last_writer = session;
  known.last_change = now;
}

bool ContestedDirectories::contains(InodeId directory, runtime::Instant now) const {
  const auto known = directories_.find(directory);
  return known != directories_.end() && known->second.turns == kTurnsToContest &&
         now - known->second.last_turn < kContestedFor;
}

void ContestedDirectories::forget_idle(runtime::Instant now) {
  std::erase_if(directories_,
                [now](const auto& each) { return now - each.second.last_change > kContestedFor; });
}

}  // namespace claudefs::meta

// Goal: later releases can read today's QoS messages.
#include "wire/tests/golden.h"
#include "qos/messages.h"

namespace claudefs::qos {

TEST(Golden, QosMessages) {
  wire::GoldenLines lines("qos_messages.txt");
  lines.check<AnnounceRules>("AnnounceRules");
  lines.check_with_reply<AcquireCredit>("AcquireCredit");
  lines.check_with_reply<GetStatus>("GetStatus");
}

}  // namespace claudefs::qos

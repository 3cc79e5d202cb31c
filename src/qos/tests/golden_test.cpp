// Goal: later releases can read today's QoS messages.
#include "wire/tests/golden.h"
#include "qos/detail/usage.h"

namespace claudefs::qos {

TEST(Golden, QosMessages) {
  wire::GoldenLines lines("qos_messages.txt");
  lines.check<AnnounceRules>("AnnounceRules");
  lines.check_with_reply<AcquireCredit>("AcquireCredit");
  lines.check_with_reply<GetStatus>("GetStatus");
  lines.check_with_reply<ReportUsage>("ReportUsage");
  lines.check<AcquireForClient>("AcquireForClient");
}

}  // namespace claudefs::qos

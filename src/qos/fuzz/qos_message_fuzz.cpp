// Goal: any QoS message gives at worst an error. Method: wire/fuzz/round_trip.h.
#include "qos/detail/usage.h"
#include "wire/fuzz/round_trip.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs::qos;
  claudefs::wire::require_round_trips<AnnounceRules, AcquireCredit, AcquireCredit::Reply, GetStatus::Reply,
                                      ReportUsage, ReportUsage::Reply, AcquireForClient>(
      std::as_bytes(std::span(data, size)));
  return 0;
}

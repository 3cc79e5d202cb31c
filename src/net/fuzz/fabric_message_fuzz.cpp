// Goal: any control message of RDMA gives at worst an error. Method: wire/fuzz/round_trip.h.
#include "net/detail/fabric_messages.h"
#include "wire/fuzz/round_trip.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs::net::detail;
  claudefs::wire::require_round_trips<OpenFabric, OpenFabric::Reply, FabricCall, FabricCall::Reply,
                                      CloseFabric, ReportUnusedPaths>(std::as_bytes(std::span(data, size)));
  return 0;
}

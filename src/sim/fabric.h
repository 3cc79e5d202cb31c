// A simulated RDMA fabric. It follows the world's blocked and clogged links, and has faults of its own.
#pragma once

#include "runtime/transport.h"
#include "sim/node.h"

namespace claudefs::sim {

// Per million transfers or registrations.
struct FabricFaults {
  u32 late = 0;  // by up to 20 s, after its key was checked
  u32 lost = 0;
  u32 corrupted = 0;
  u32 registration_error = 0;
};

class SimFabricLink;

// What the nodes of one fabric share.
struct FabricSwitch {
  FabricFaults faults;
  u64 valid_keys = 0;
  std::function<void(ByteSpan)> tap;                     // sees each transfer; may be empty
  std::map<u64, std::weak_ptr<SimFabricLink>> expected;  // by token
};

// For the node's next process. With a null `fabric`, that has TCP only.
void attach_fabric(Node& node, std::shared_ptr<FabricSwitch> fabric);

}  // namespace claudefs::sim

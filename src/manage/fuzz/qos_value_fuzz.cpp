// Goal: any value of a QoS option gives at worst an error.
#include "manage/core/qos_admin.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  for (const auto& option : claudefs::manage::kQosOptions)
    (void)claudefs::manage::parse_qos_value(option, {reinterpret_cast<const char*>(data), size});
  return 0;
}

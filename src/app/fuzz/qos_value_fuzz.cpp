// Goal: any value of a QoS option gives at worst an error.
#include "app/manage/qos_admin.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  for (const auto& option : claudefs::app::kQosOptions)
    (void)claudefs::app::parse_qos_value(option, {reinterpret_cast<const char*>(data), size});
  return 0;
}

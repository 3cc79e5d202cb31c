// Goal: later releases can read today's QoS messages.
#include "wire/tests/golden.h"
#include "qos/messages.h"
#include "meta/tenants.h" //TMP

namespace claudefs::qos {

TEST(Golden, QosMessages) {
  wire::GoldenLines lines("qos_messages.txt");
  lines.check<AnnounceRules>("AnnounceRules");
  lines.check_with_reply<AcquireCredit>("AcquireCredit");
  lines.check_with_reply<GetStatus>("GetStatus");
  wire::GoldenLines r("meta_rows.txt"), o("meta_operations.txt"); //TMP
  r.check<meta::QosRules>("QosRules"); r.check<meta::Tenant>("Tenant"); //TMP
#define XX(T) o.check_with_reply<meta::T>(#T); //TMP
XX(SetQos) XX(CreateTenant) XX(DeleteTenant) XX(ListTenants) XX(JoinTenant) XX(TenantVolume) //TMP
}

}  // namespace claudefs::qos

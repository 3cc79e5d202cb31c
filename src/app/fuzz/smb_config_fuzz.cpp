// Whatever smb.conf and the path are, adding a share adds at most one, with exactly that path.
#include <algorithm>

#include "app/gateways/smb_config.h"
#include "base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs::app;
  const std::string input(reinterpret_cast<const char*>(data), size);
  SmbShare share;
  share.name = "data";
  share.path = input.substr(0, 8);
  const std::string before = input.substr(share.path.size());
  const auto after = with_smb_share(before, share);
  if (!after) return 0;
  const std::vector<SmbShare> shares = list_smb_shares(*after).value();
  CFS_CHECK(shares.size() <= list_smb_shares(before).value().size() + 1);
  CFS_CHECK(std::ranges::count(shares, share.path, &SmbShare::path) != 0);
  return 0;
}

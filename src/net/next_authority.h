// While a cluster's secret is replaced, it has two authorities. Credentials then hold two certificates for
// one key, and both authorities: first the current one, then the next. docs/formats/rpc.md
#pragma once

#include "net/rpc.h"

namespace claudefs::net {

// Leaves Credentials::key empty. Without `validity` it is that of Authority::issue_own(). Errors: those of
// Authority::issue().
Result<Credentials> issue_under_all(const ClusterId& cluster, std::string_view secrets,
                                    const std::string& public_key, const Subject& subject,
                                    std::optional<Validity> validity = {});

Fingerprint newest_authority(const ClusterId& cluster, std::string_view secrets);

// Describes the connected peers that would be locked out if the replacement ended now.
std::vector<std::string> peers_without_next_authority(const Server& server);

}  // namespace claudefs::net

// Keeps the certificate of an enrolled client valid: docs/security.md.
#pragma once

#include <functional>
#include <string>

#include "net/certificates.h"
#include "runtime/env.h"

namespace claudefs::bootstrap {

// Fetches a certificate with the client's current rights, and keeps it in the cluster file.
runtime::Task<Result<void>> renew_now(runtime::Env& env, std::string file);

// Renews the certificate of an enrolled client in time, keeps it in the cluster file and passes
// it on. Does nothing for others.
runtime::Task<void> keep_certificate(runtime::Env& env, std::string cluster_file,
                                     std::function<Result<void>(const net::Credentials&)> take);

}  // namespace claudefs::bootstrap

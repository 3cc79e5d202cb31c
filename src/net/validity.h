#pragma once

#include "net/certificates.h"

namespace claudefs::net {

// Of the first certificate in a PEM text, whoever has issued it. Errors: corrupt
Result<Validity> read_validity(const std::string& certificate);

}  // namespace claudefs::net

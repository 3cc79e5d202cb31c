// Tells the cluster when the certificates and tokens of a server or gateway expire. docs/security.md#expiry
#pragma once

#include <functional>

#include "cluster/shard_call.h"
#include "meta/expiries.h"

namespace claudefs::app {

using Expiries = std::vector<meta::Expiry>;

// "the S3 gateway on HOST:PORT"
std::string gateway_name(std::string_view kind, const std::string& listen);

// Adds nothing for an empty text, or for a certificate that ClaudeFS has made to last a century.
void add_certificate_expiry(Expiries& expiries, const std::string& certificate, std::string name);

// Runs until it is destroyed. `collect` is called every few seconds.
runtime::Task<void> report_expiries(runtime::Env* env, cluster::Router* router, std::string holder,
                                    std::function<runtime::Task<Result<Expiries>>()> collect);

}  // namespace claudefs::app

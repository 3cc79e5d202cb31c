// A host whose log is encrypted at rest.
#pragma once

#include "raft/host.h"
#include "store/encryption.h"

namespace claudefs::raft {

// Like Host::open(). Also fails with corrupt if `cipher` lacks the key of a record.
runtime::Task<Result<std::unique_ptr<Host>>> open_host(runtime::Env& env, net::Client& client,
                                                       net::MethodTable& methods, HostOptions options,
                                                       std::function<std::string(NodeId)> address_of,
                                                       store::CipherPtr cipher);

// Ends when no file has bytes of a record from before the call. That takes a checkpoint of the state
// machines.
runtime::Task<Result<void>> replace_log_files(Host& host);

}  // namespace claudefs::raft

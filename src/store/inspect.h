// Read-only access to a node's stores, for checks that must leave damaged files as they are.
#pragma once

#include "store/encryption.h"
#include "store/kv.h"
#include "store/log.h"

namespace claudefs::store {

// Replays a log like Log::open(), but changes nothing. It also reports a last file that was truncated to less
// than `options.file_bytes`. Errors: not_found (the directory is missing), and those of Log::open().
runtime::Task<Result<void>> inspect_log(runtime::Env& env, std::string directory, u32 magic,
                                        LogOptions options, Replay replay);

// Describes each damaged place of a journal. Errors: those of inspect_log().
runtime::Task<Result<std::vector<std::string>>> inspect_journal(runtime::Env& env, std::string directory);

// A store that does not exist counts as empty. Errors: those of open_rocks().
Result<std::unique_ptr<Kv>> open_rocks_read_only(runtime::Env& env, const std::string& directory,
                                                 CipherPtr cipher = {});

// Rows that this process has looked up in RocksDB stores, or stepped over there.
u64 rocks_rows_read();
runtime::Duration rocks_write_cpu_time();  // of all threads of this process in RocksDB's write path

}  // namespace claudefs::store

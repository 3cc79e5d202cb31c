// Encryption at rest of the metadata store and the Raft log: docs/formats/node-keys.md.
#pragma once

#include <array>

#include "store/kv.h"
#include "store/log.h"

namespace claudefs::store {

// A node's keys. Their versions count from 1; version 0 stands for plaintext. Thread-safe.
class Cipher {
 public:
  // Identifies the key of one file or record.
  struct KeyId {
    u32 version = 0;
    std::array<std::byte, 24> salt{};
  };
  static constexpr std::size_t kTagBytes = 16;

  virtual ~Cipher() = default;
  virtual u32 version() const = 0;    // for new data; it never falls
  virtual KeyId new_key() const = 0;  // of that version, with a random salt

  // These need a version from 1 to version(). A sealed record is the ciphertext and a tag.
  virtual void apply_to_file(const KeyId& key, u64 offset, MutableByteSpan bytes) const = 0;
  virtual void seal(const KeyId& key, ByteSpan plain, MutableByteSpan sealed) const = 0;
  [[nodiscard]] virtual bool open(const KeyId& key, ByteSpan sealed, MutableByteSpan plain) const = 0;
};
using CipherPtr = std::shared_ptr<const Cipher>;  // null: there are no keys

inline constexpr std::size_t kRecordOverhead = 46;
// `envelope` comes from wire::encode(). It stays as it is while there is no key.
Buffer encrypt_record(const CipherPtr& cipher, Buffer envelope);
// Errors: corrupt (the key is missing or wrong).
Result<Buffer> decrypt_record(const CipherPtr& cipher, Buffer record);

// Like open_rocks() in kv.h. It reads files of all key versions.
Result<std::unique_ptr<Kv>> open_rocks(runtime::Env& env, const std::string& directory, RocksOptions options,
                                       CipherPtr cipher);

// A store that can replace its files online. Those from open_rocks() can.
class Rewritable {
 public:
  virtual ~Rewritable() = default;
  // Those in plaintext or under an old key, including obsolete ones that an iterator still uses.
  virtual runtime::Task<Result<std::vector<KvFile>>> stale_files() = 0;
  // Skips a file that is in use. Errors: no_space, io_error, corrupt.
  virtual runtime::Task<Result<void>> rewrite(std::string file) = 0;
};

// A reused log file keeps its old bytes beyond the write position. This ends reuse, and returns the first
// file number that is free of earlier records. Errors: busy (records are queued; try again).
Result<u32> suspend_file_reuse(Log& log);
// Deletes the spare files first.
runtime::Task<Result<void>> resume_file_reuse(Log& log);

}  // namespace claudefs::store

// A node's keyring on its disk. There is a copy beside the metadata store and one beside the Raft log, so
// that either can be moved or lost. A key is used only when both have it. docs/keys.md
#pragma once

#include <functional>

#include "node/keyring.h"
#include "node/node_cipher.h"
#include "store/devices.h"

namespace claudefs::node {

struct KeyOptions {
  // Returns the operator's keys from a source other than the cluster file: at least one. The first wraps, and
  // any may unwrap. It runs on another thread. May be empty.
  std::function<Result<std::vector<std::string>>(KeySource)> read;
  std::optional<KeySource> initial;  // for an empty node; nothing: it starts in plaintext
  std::shared_ptr<NodeCipher> cipher = std::make_shared<NodeCipher>();  // gets the keys
  std::function<bool()> is_stopping;  // ends the wait for a passphrase; may be empty
};

// Call one method at a time.
class NodeKeys {
 public:
  NodeKeys(runtime::Env& env, const store::DeviceDirectories& directories, std::string cluster_secret,
           KeyOptions options);

  // Changes no file. Errors: locked (it needs the passphrase), access_denied (the key is wrong),
  // not_configured (the key is missing), corrupt, wrong_version.
  runtime::Task<Result<void>> unlock(std::string passphrase = {});
  bool is_empty_node() const { return is_empty_node_; }
  const Keyring& keyring() const { return keyring_; }  // version 0: there is none
  bool uses_retired_secret() const;
  u32 version_in_use() const { return options_.cipher->version(); }

  // Makes both copies equal and durable. Call this between unlock() and the first write of the stores.
  runtime::Task<Result<void>> repair();
  // Checks that the operator's key would unlock the node after a restart.
  runtime::Task<Result<void>> check_source();

  struct Wrapping {
    KeySource source = KeySource::cluster_file;
    std::string passphrase;
    std::string address;        // see Keyring
    bool fallback = false;      // likewise
    bool dry_run = false;       // only fetches the operator's key
    bool has_plaintext = true;  // false before the stores of an empty node are opened
  };
  // Creates the first key if there is none.
  runtime::Task<Result<void>> wrap(Wrapping wrapping);
  runtime::Task<Result<void>> add_key();
  runtime::Task<Result<void>> set_rewritten(u32 version);

 private:
  runtime::Task<Result<std::vector<Keyring>>> read_copies();
  runtime::Task<Result<std::vector<codec::SecretKey>>> wrapping_keys(Keyring keyring, std::string passphrase);
  runtime::Task<Result<codec::SecretKey>> find_wrapping_key(Keyring keyring, std::string passphrase);
  runtime::Task<Result<void>> save();

  runtime::Env& env_;
  const std::array<std::string, 2> directories_;
  const std::string cluster_secret_;
  const KeyOptions options_;
  bool is_empty_node_ = false;
  // After a failed write these are ahead of the disk, and repair() completes it.
  Keyring keyring_;
  NodeCipher::Keys keys_;
  codec::SecretKey wrapping_key_;
};

}  // namespace claudefs::node

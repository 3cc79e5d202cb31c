#include "node/node_keys.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/cluster_secrets.h"
#include "base/mutant.h"
#include "runtime/replace_file.h"

namespace claudefs::node {

using runtime::Task;

namespace {

constexpr const char* kKeyringFile = "/keyring";

Task<Result<Buffer>> read_keyring_file(runtime::Disk* disk, std::string directory) {
  const auto file = co_await disk->open(directory + kKeyringFile, runtime::OpenMode::read_only);
  const u64 size = co_await file->size();
  Buffer content = Buffer::allocate(std::min<u64>(size, 16_MiB));
  const std::size_t length = co_await file->read_at(0, content.mutable_span());
  co_return content.slice(0, length);
}

Result<std::vector<codec::SecretKey>> derive_wrapping_keys(const Keyring& keyring,
                                                           std::vector<std::string> texts,
                                                           const KeyOptions& options) {
  if (texts.empty()) {
    if (!options.read)
      return fail(Errc::not_configured, fmt::format("no {} is configured", key_source_name(keyring.source)));
    TRY_ASSIGN(texts, options.read(keyring.source));
  }
  std::vector<codec::SecretKey> out;
  for (const std::string& text : texts) {
    TRY_ASSIGN(const codec::SecretKey key, wrapping_key(keyring, text));
    out.push_back(key);
  }
  return out;
}

}  // namespace

NodeKeys::NodeKeys(runtime::Env& env, const store::DeviceDirectories& directories, std::string cluster_secret,
                   KeyOptions options)
    : env_(env),
      directories_{directories.metadata(), directories.raft()},
      cluster_secret_(std::move(cluster_secret)),
      options_(std::move(options)) {}

// The newest comes first. An older one counts if it has all keys: it is left from an interrupted rewrap.
Task<Result<std::vector<Keyring>>> NodeKeys::read_copies() {
  std::vector<Keyring> copies;
  std::optional<Error> damage;
  is_empty_node_ = true;
  for (const std::string& directory : directories_) {
    const auto names = co_await env_.disk().list(directory).result();
    if (!names && names.error().code == Errc::not_found) continue;
    if (!names) co_return fail(names.error());
    for (const std::string& name : *names) is_empty_node_ = is_empty_node_ && name == "keyring.tmp";
    const Result<Buffer> file = co_await read_keyring_file(&env_.disk(), directory).result();
    const Result<Keyring> copy = file ? decode_keyring(*file) : fail(file.error());
    if (copy)
      copies.push_back(*copy);
    else if (copy.error().code != Errc::not_found)
      damage = Error{
          copy.error().code,
          fmt::format("{}{} cannot be read ({}), and there is no other copy. Put it back, or empty this "
                      "node's data directory and let it rejoin the cluster",
                      directory, kKeyringFile, copy.error().text)};
  }
  if (copies.empty() && damage) co_return fail(*damage);
  if (copies.size() < 2) co_return copies;
  if (copies[0].id != copies[1].id)
    co_return fail(Errc::corrupt, fmt::format("{} and {} have different keys, so they do not belong together",
                                              directories_[0], directories_[1]));
  if (copies[0].generation < copies[1].generation) std::swap(copies[0], copies[1]);
  if (copies[1].version < copies[0].version || copies[1].salt == copies[0].salt) copies.pop_back();
  co_return copies;
}

Task<Result<std::vector<codec::SecretKey>>> NodeKeys::wrapping_keys(Keyring keyring, std::string passphrase) {
  std::vector<std::string> texts;
  if (keyring.source == KeySource::cluster_file) texts = ClusterSecrets(cluster_secret_).all();
  if (keyring.source == KeySource::passphrase && !passphrase.empty()) texts.push_back(passphrase);
  keyring.wrapped = {};
  const auto out = std::make_shared<Result<std::vector<codec::SecretKey>>>();
  std::function<void()> work = [out, keyring, texts, options = options_] {
    *out = derive_wrapping_keys(keyring, texts, options);
  };
  co_await env_.offload().run(std::move(work));
  co_return std::move(*out);
}

Task<Result<codec::SecretKey>> NodeKeys::find_wrapping_key(Keyring keyring, std::string passphrase) {
  const std::vector<codec::SecretKey> candidates = co_await wrapping_keys(keyring, std::move(passphrase));
  for (const codec::SecretKey& candidate : candidates)
    if (unwrap_node_keys(candidate, keyring)) co_return candidate;
  co_return fail(Errc::access_denied,
                 fmt::format("the {} is not the one that this node's keys were wrapped with",
                             key_source_name(keyring.source)));
}

Task<Result<void>> NodeKeys::unlock(std::string passphrase) {
  const std::vector<Keyring> copies = co_await read_copies();
  std::optional<Error> refused;
  for (const Keyring& copy : copies) {
    const Result<codec::SecretKey> key = co_await find_wrapping_key(copy, passphrase).result();
    keyring_ = copy;
    keyring_.generation = copies.front().generation;
    if (!key) {
      if (!refused || key.error().code == Errc::locked) refused = key.error();
      continue;
    }
    wrapping_key_ = *key;
    keys_ = co_await unwrap_node_keys(*key, copy);
    options_.cipher->use(keys_);
    co_return Result<void>();
  }
  if (!refused) co_return Result<void>();
  keyring_ = copies.front();
  co_return fail(refused->code,
                 fmt::format("{} is encrypted: {}. Nothing was changed", directories_[0], refused->text));
}

bool NodeKeys::uses_retired_secret() const {
  return !keys_.empty() && keyring_.source == KeySource::cluster_file &&
         wrapping_key(keyring_, ClusterSecrets(cluster_secret_).current()).value() != wrapping_key_;
}

Task<Result<void>> NodeKeys::check_source() {
  if (!keys_.empty() && keyring_.source != KeySource::passphrase) co_await find_wrapping_key(keyring_, "");
  co_return Result<void>();
}

Task<Result<void>> NodeKeys::repair() {
  if (keys_.empty()) co_return Result<void>();
  const Buffer wanted = encode_keyring(keyring_);
  for (const std::string& directory : directories_) {
    const Result<Buffer> found = co_await read_keyring_file(&env_.disk(), directory).result();
    if (found && found->text() == wanted.text()) {
      co_await env_.disk().sync_directory(directory);  // the writer may have died just after its rename
      continue;
    }
    co_await env_.disk().make_directory(directory);
    co_await runtime::replace_file(&env_.disk(), directory + kKeyringFile, wanted);
  }
  options_.cipher->use(keys_);
  co_return Result<void>();
}

Task<Result<void>> NodeKeys::save() {
  codec::AeadNonce nonce;
  env_.random().fill_secret(nonce);
  ++keyring_.generation;
  keyring_.version = static_cast<u32>(keys_.size());
  keyring_.wrapped = wrap_node_keys(wrapping_key_, nonce, keys_);
  if (CFS_MUTANT(node_key_used_before_saved)) options_.cipher->use(keys_);
  return repair();
}

Task<Result<void>> NodeKeys::wrap(Wrapping wrapping) {
  Keyring next = keyring_;
  next.source = wrapping.source;
  next.address = wrapping.address;
  next.fallback = wrapping.fallback;
  env_.random().fill_secret(next.salt);
  const std::vector<codec::SecretKey> candidates = co_await wrapping_keys(next, wrapping.passphrase);
  // A command that prints a new key each time would lock the node for good.
  if (next.source == KeySource::key_command) {
    const std::vector<codec::SecretKey> again = co_await wrapping_keys(next, "");
    if (again.front() != candidates.front())
      co_return fail(Errc::not_configured, "the key-command must print the same key each time");
  }
  if (wrapping.dry_run) co_return Result<void>();
  if (keys_.empty()) {
    env_.random().fill_secret(next.id);
    env_.random().fill_secret(keys_.emplace_back().bytes);
    next.rewritten = wrapping.has_plaintext ? 0 : 1;
  }
  keyring_ = std::move(next);
  wrapping_key_ = candidates.front();
  co_return co_await save().result();
}

Task<Result<void>> NodeKeys::add_key() {
  env_.random().fill_secret(keys_.emplace_back().bytes);
  return save();
}

Task<Result<void>> NodeKeys::set_rewritten(u32 version) {
  keyring_.rewritten = version;
  return save();
}

}  // namespace claudefs::node

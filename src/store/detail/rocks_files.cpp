#include "store/detail/rocks_files.h"

#include <rocksdb/env_encryption.h>

#include <algorithm>

#include "base/crc32c.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {
namespace {

using rocksdb::FileOptions;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

// No table or manifest begins like this.
constexpr std::string_view kEncryptedMagic =
    "\xff\xff\xff\xff\xff\xff\xff\xff"
    "CFSENC01";
constexpr std::size_t kKeyVersionAt = 16, kFileSaltAt = 20, kPrefixCrcAt = 44, kPrefixBytes = 48;

bool is_manifest(std::string_view path) { return path.substr(path.rfind('/') + 1).starts_with("MANIFEST-"); }
// A manifest has the first and last key of each table. Other files have no rows, because the WAL is off.
bool has_rows(std::string_view path) { return path.ends_with(".sst") || is_manifest(path); }

IOStatus read_key_version(const std::string& path, u32& version) {
  version = 0;
  if (!has_rows(path)) return IOStatus::OK();
  std::unique_ptr<rocksdb::FSSequentialFile> file;
  IOStatus status = rocksdb::FileSystem::Default()->NewSequentialFile(path, {}, &file, nullptr);
  std::array<char, kPrefixBytes> scratch;
  rocksdb::Slice read;
  if (status.ok()) status = file->Read(scratch.size(), IOOptions(), &read, scratch.data(), nullptr);
  if (read.size() == kPrefixBytes && read.ToStringView().starts_with(kEncryptedMagic))
    version = get_fixed<u32>(as_bytes(read.ToStringView()), kKeyVersionAt);
  return status;
}

class FileKeyStream final : public rocksdb::BlockAccessCipherStream {
 public:
  FileKeyStream(CipherPtr cipher, const Cipher::KeyId& key) : cipher_(std::move(cipher)), key_(key) {}
  std::size_t BlockSize() override { return 16; }
  rocksdb::Status Encrypt(u64 offset, char* data, std::size_t size) override {
    cipher_->apply_to_file(key_, offset, {reinterpret_cast<std::byte*>(data), size});
    return {};
  }
  rocksdb::Status Decrypt(u64 offset, char* data, std::size_t size) override {
    return Encrypt(offset, data, size);
  }

 private:
  void AllocateScratch(std::string&) override {}
  rocksdb::Status EncryptBlock(u64 block, char* data, char*) override {
    return Encrypt(block * BlockSize(), data, BlockSize());
  }
  rocksdb::Status DecryptBlock(u64 block, char* data, char*) override {
    return EncryptBlock(block, data, nullptr);
  }

  const CipherPtr cipher_;
  const Cipher::KeyId key_;
};

class FileKeyProvider final : public rocksdb::EncryptionProvider {
 public:
  explicit FileKeyProvider(CipherPtr cipher) : cipher_(std::move(cipher)) {}
  const char* Name() const override { return "ClaudeFS"; }
  std::size_t GetPrefixLength() const override { return kPrefixBytes; }
  rocksdb::Status AddCipher(const std::string&, const char*, std::size_t, bool) override {
    return rocksdb::Status::NotSupported();
  }
  rocksdb::Status CreateNewPrefix(const std::string&, char* prefix, std::size_t size) const override {
    const MutableByteSpan out(reinterpret_cast<std::byte*>(prefix), size);
    const Cipher::KeyId key = cipher_->new_key();
    std::ranges::copy(kEncryptedMagic, prefix);
    put_fixed<u32>(out, kKeyVersionAt, key.version);
    std::ranges::copy(key.salt, out.subspan(kFileSaltAt).begin());
    put_fixed<u32>(out, kPrefixCrcAt, crc32c(out.first(kPrefixCrcAt)));
    return {};
  }
  rocksdb::Status CreateCipherStream(const std::string& path, const rocksdb::EnvOptions&,
                                     rocksdb::Slice& prefix,
                                     std::unique_ptr<rocksdb::BlockAccessCipherStream>* out) override {
    const ByteSpan in = as_bytes(prefix.ToStringView());
    if (in.size() != kPrefixBytes || get_fixed<u32>(in, kPrefixCrcAt) != crc32c(in.first(kPrefixCrcAt)))
      return rocksdb::Status::Corruption(path, "its encryption header is damaged");
    Cipher::KeyId key{.version = get_fixed<u32>(in, kKeyVersionAt)};
    if (!cipher_ || key.version == 0 || key.version > cipher_->version())
      return rocksdb::Status::Corruption(
          path, "this node's keyring lacks its key: put raft/keyring or meta/keyring back");
    std::ranges::copy(in.subspan(kFileSaltAt, key.salt.size()), key.salt.begin());
    *out = std::make_unique<FileKeyStream>(cipher_, key);
    return {};
  }

 private:
  const CipherPtr cipher_;
};

// RocksDB's logger goes on writing after an error, which fails an assertion in builds that have them. So on a
// full disk its lines are dropped.
class InfoLogFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using FSWritableFileOwnerWrapper::Append;
  using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, IODebugContext* debug) override {
    target()->Append(data, options, debug).PermitUncheckedError();
    return IOStatus::OK();
  }
};

class RocksFiles final : public rocksdb::FileSystemWrapper {
 public:
  explicit RocksFiles(CipherPtr cipher)
      : FileSystemWrapper(Default()),
        cipher_(std::move(cipher)),
        encrypted_(rocksdb::NewEncryptedFS(Default(), std::make_shared<FileKeyProvider>(cipher_))) {}
  const char* Name() const override { return "ClaudeFS"; }
  u32 version() const { return cipher_ ? cipher_->version() : 0; }
  FileSystem& layer(u32 version) const { return version == 0 ? *target() : *encrypted_; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* out,
                             IODebugContext* debug) override {
    u32 version = 0;
    const IOStatus status = read_key_version(path, version);
    return status.ok() ? layer(version).NewSequentialFile(path, options, out, debug) : status;
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* out,
                               IODebugContext* debug) override {
    u32 version = 0;
    const IOStatus status = read_key_version(path, version);
    return status.ok() ? layer(version).NewRandomAccessFile(path, options, out, debug) : status;
  }
  IOStatus GetFileSize(const std::string& path, const IOOptions& options, u64* out,
                       IODebugContext* debug) override {
    u32 version = 0;
    const IOStatus status = read_key_version(path, version);
    return status.ok() ? layer(version).GetFileSize(path, options, out, debug) : status;
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                           std::unique_ptr<FSWritableFile>* out, IODebugContext* debug) override;
  // The default opens its file through NewWritableFile().
  IOStatus NewLogger(const std::string& path, const IOOptions& options, std::shared_ptr<rocksdb::Logger>* out,
                     IODebugContext* debug) override {
    return FileSystem::NewLogger(path, options, out, debug);  // NOLINT(bugprone-parent-virtual-call)
  }
  // Appending after a torn tail would use a key stream twice.
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions& options,
                              std::unique_ptr<FSWritableFile>* out, IODebugContext* debug) override {
    return has_rows(path) ? IOStatus::NotSupported(path)
                          : target()->ReopenWritableFile(path, options, out, debug);
  }

 private:
  const CipherPtr cipher_;
  const std::shared_ptr<FileSystem> encrypted_;
};

// An open RocksDB cannot be told to start a new manifest. So after a key change, the next sync replaces the
// file with a copy under the new key.
class ManifestFile final : public FSWritableFile {
 public:
  ManifestFile(RocksFiles& files, std::string path, u32 version, std::unique_ptr<FSWritableFile> file)
      : files_(files), path_(std::move(path)), version_(version), file_(std::move(file)) {}
  using FSWritableFile::Append;
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, IODebugContext* debug) override {
    return file_->Append(data, options, debug);
  }
  IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
    return file_->Close(options, debug);
  }
  IOStatus Flush(const IOOptions& options, IODebugContext* debug) override {
    return file_->Flush(options, debug);
  }
  u64 GetFileSize(const IOOptions& options, IODebugContext* debug) override {
    return file_->GetFileSize(options, debug);
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    const IOStatus status = file_->Sync(options, debug);
    return status.ok() && version_ != files_.version() ? replace(options) : status;
  }

 private:
  IOStatus replace(const IOOptions& options) {
    const u32 version = files_.version();
    const std::string parent = path_.substr(0, path_.rfind('/'));
    const std::string temporary = parent + "/rekey.tmp";
    std::string content;
    std::unique_ptr<FSWritableFile> copy;
    std::unique_ptr<rocksdb::FSDirectory> directory;
    IOStatus status = rocksdb::ReadFileToString(&files_, path_, &content);
    if (status.ok()) status = files_.NewDirectory(parent, options, &directory, nullptr);
    if (status.ok()) status = files_.layer(version).NewWritableFile(temporary, {}, &copy, nullptr);
    if (status.ok()) status = copy->Append(content, options, nullptr);
    if (status.ok()) status = copy->Sync(options, nullptr);
    if (!status.ok()) return IOStatus::OK();  // the old file is intact, and the next sync tries again
    status = files_.RenameFile(temporary, path_, options, nullptr);
    if (!status.ok()) return status;
    file_ = std::move(copy);
    version_ = version;
    return directory->Fsync(options, nullptr);
  }

  RocksFiles& files_;
  const std::string path_;
  u32 version_;
  std::unique_ptr<FSWritableFile> file_;
};

IOStatus RocksFiles::NewWritableFile(const std::string& path, const FileOptions& options,
                                     std::unique_ptr<FSWritableFile>* out, IODebugContext* debug) {
  const u32 key = has_rows(path) ? version() : 0;
  IOStatus status = layer(key).NewWritableFile(path, options, out, debug);
  if (status.ok() && is_manifest(path))
    *out = std::make_unique<ManifestFile>(*this, path, key, std::move(*out));
  if (status.ok() && path.ends_with("/LOG")) *out = std::make_unique<InfoLogFile>(std::move(*out));
  return status;
}

}  // namespace

std::shared_ptr<rocksdb::FileSystem> make_rocks_files(CipherPtr cipher) {
  return std::make_shared<RocksFiles>(std::move(cipher));
}

rocksdb::Status find_stale_files(const std::string& directory, u32 version, std::vector<KvFile>& out) {
  std::vector<rocksdb::Env::FileAttributes> all;
  rocksdb::Status listed = rocksdb::Env::Default()->GetChildrenFileAttributes(directory, &all);
  for (const auto& file : all) {
    u32 found = 0;
    const IOStatus status = read_key_version(directory + "/" + file.name, found);
    if (has_rows(file.name) && !status.IsPathNotFound() && found < version)
      out.push_back({"/" + file.name, file.size_bytes});
  }
  return listed;
}

}  // namespace claudefs::store::detail

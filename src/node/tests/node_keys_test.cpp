// Goal: no crash loses a key that is in use, and a key change leaves no row readable in RocksDB's files.
#include "node/node_keys.h"

#include "base/hex.h"
#include "base/tests/with_mutant.h"
#include "node/key_messages.h"
#include "sim/run.h"
#include "store/tests/support.h"
#include "wire/tests/golden.h"

namespace claudefs::node {
namespace node_keys_test {

using namespace std::chrono_literals;

KeyOptions with_key_file() {
  KeyOptions options;
  options.read = [](KeySource) { return std::vector<std::string>{"from the file"}; };
  return options;
}

runtime::Task<void> change_keys(NodeKeys* keys, bool* done) {
  for (const KeySource source : {KeySource::cluster_file, KeySource::key_file}) {
    const NodeKeys::Wrapping wrapping{.source = source};
    (void)co_await keys->wrap(wrapping).result();
    (void)co_await keys->add_key().result();
  }
  *done = true;
}

int crashes_that_lose_a_key() {
  store::DeviceDirectories directories;
  directories.data = "data";
  int lost = 0;
  bool done = false;
  for (int step = 0; !done; ++step) {
    sim::World world(static_cast<u64>(step));
    sim::Node& machine = world.add_node("node");
    const KeyOptions before = with_key_file(), after = with_key_file();
    {
      NodeKeys keys(machine, directories, "secret", before);
      runtime::Scope scope(machine.executor());
      scope.spawn(change_keys(&keys, &done));
      world.run_for(step * 50us);
      machine.crash();
    }
    if (step % 3 != 0) machine.wipe_disk(step % 3 == 1 ? directories.raft() : directories.metadata());
    machine.restart();
    NodeKeys keys(machine, directories, "secret", after);
    EXPECT_TRUE(sim::run(world, machine, keys.unlock())->has_value()) << step;
    lost +=
        !store::decrypt_record(after.cipher, store::encrypt_record(before.cipher, Buffer::copy_of("row")));
  }
  return lost;
}

TEST(NodeKeys, SurviveACrashAtAnyMomentAndTheLossOfOneCopy) { EXPECT_EQ(crashes_that_lose_a_key(), 0); }

TEST(NodeKeys, EachRecordHasItsOwnKeyAndIsAuthenticated) {
  const auto cipher = std::make_shared<NodeCipher>();
  cipher->use(NodeCipher::Keys(1));
  const Buffer plain = Buffer::copy_of("the same record, after a torn tail");
  Buffer record = store::encrypt_record(cipher, plain);
  EXPECT_NE(record.slice(30).text(), store::encrypt_record(cipher, plain).slice(30).text());
  EXPECT_EQ(store::decrypt_record(cipher, record)->text(), plain.text());
  EXPECT_FALSE(store::decrypt_record(nullptr, record));
  for (std::size_t at = 2; at < record.size(); ++at) {
    record.data()[at] ^= std::byte{1};
    EXPECT_FALSE(store::decrypt_record(cipher, record)) << at;
    record.data()[at] ^= std::byte{1};
  }
}

bool any_file_has(const std::string& directory, std::string_view text) {
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    std::ifstream file(entry.path());
    if (std::string(std::istreambuf_iterator<char>(file), {}).contains(text)) return true;
  }
  return false;
}

TEST(NodeKeys, RocksDbIsRewrittenWhileItIsUsed) {
  const auto reactor = store::make_reactor();
  const store::TemporaryDirectory directory;
  const auto cipher = std::make_shared<NodeCipher>();
  auto kv = store::open_rocks(reactor->env(), directory.path(), {}, cipher).value();
  std::map<std::string, std::string> model;
  u32 writes = 0;
  const auto write_table = [&] {
    store::KvBatch batch;
    for (int i = 0; i < 300; ++i, ++writes) {
      const std::string key = fmt::format("top-secret {}", writes * 7 % 1999);
      batch.put(key, model[key] = std::to_string(writes));
    }
    ASSERT_TRUE(kv->write(batch) && store::run(*reactor, kv->flush()));
  };
  NodeCipher::Keys keys;
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 7; ++i) write_table();
    EXPECT_EQ(any_file_has(directory.path(), "top-secret"), round == 0);
    reactor->env().random().fill_secret(keys.emplace_back().bytes);
    cipher->use(keys);
    auto& files = dynamic_cast<store::Rewritable&>(*kv);
    for (std::vector<store::KvFile> stale;
         !(stale = store::run(*reactor, files.stale_files()).value()).empty();) {
      ASSERT_TRUE(store::run(*reactor, files.rewrite(stale.front().name)));
      if (round == 1) write_table();
    }
    EXPECT_FALSE(any_file_has(directory.path(), "top-secret"));
  }
  write_table();
  kv.reset();
  EXPECT_EQ(store::open_rocks(reactor->env(), directory.path()).error().code, Errc::corrupt);
  keys.front() = {};  // nothing needs it any more
  cipher->use(keys);
  kv = store::open_rocks(reactor->env(), directory.path(), {}, cipher).value();
  for (const auto& [key, value] : model) ASSERT_EQ(kv->get(key).value(), value);
  for (const store::KvFile& file : kv->files()) {
    const Result<void> verified = store::run(*reactor, kv->verify(file.name));
    EXPECT_TRUE(verified || verified.error().code == Errc::not_found);
  }
}

TEST(Golden, NodeKeys) {
  wire::GoldenLines lines("node_keys.txt");
  lines.check<Keyring>("Keyring");
  lines.check<NodeKeyStatus>("NodeKeyStatus");
  lines.check<ChangeNodeKeys>("ChangeNodeKeys");
  NodeCipher cipher;
  cipher.use({wrapping_key({}, "operator").value()});
  std::array<std::byte, 20> file{}, record{};
  cipher.apply_to_file({.version = 1}, (u64{1} << 36) + 5, file);
  cipher.seal({.version = 1}, as_bytes("text"), record);
  EXPECT_EQ(hex_text(file), "f8ef0c71deae907586e8d958fc06e595d2eaf535");
  EXPECT_EQ(hex_text(record), "467fe5359c3b5d3f271e8db4585d9fc9ee7892bd");
}

}  // namespace node_keys_test
}  // namespace claudefs::node

// Goal: what a client answers from the rows that it holds is what the shard finds later. Method: random
// operations run on HeldRows first, and as steps on a shard afterwards, some at a time; answers, errors and
// attributes must agree.
#include "meta/held_rows.h"

#include <random>

#include <gtest/gtest.h>

#include "meta/detail/unknown.h"
#include "meta/ops/spanning_steps.h"
#include "meta/tests/one_shard.h"

namespace claudefs::meta::testing {
namespace held_rows_test {

class HeldRowsTest : public ::testing::TestWithParam<u64> {
 protected:
  HeldRowsTest() {
    rows.set_shard_count(1);
    const Inode root = shard.ask(GetAttributes{kRootInode})->inode;
    rows.put_inode(root);
    directories.push_back(root.id);
    ids = shard.run(GrantInodes{10'000})->first;
  }

  u64 draw(u64 below) { return random() % below; }
  std::string name() { return std::string(1, static_cast<char>('a' + draw(6))); }
  InodeId directory() { return directories[draw(directories.size())]; }
  InodeId inode() { return all[draw(all.size())]; }
  Caller caller() {
    const u32 id = static_cast<u32>(draw(3) * 1000);
    return {id, id, {}};
  }

  Step some_step() {
    Step step;
    step.at = {1'700'000'000 + ++now, 5};
    const auto set = [&step](const auto& op) {
      step.kind = std::remove_cvref_t<decltype(op)>::kKind;
      step.body = wire::encode(op);
    };
    const u16 mode = static_cast<u16>(draw(4) == 0 ? draw(01000) : 0777);
    switch (draw(all.empty() ? 2 : 12)) {
      case 0:
        set(MakeDirectory{directory(), name(), mode, caller()});
        step.made = as_directory(ids);
        break;
      case 1:
      case 2:
        set(Create{directory(), name(), FileType::regular, mode, 0, {}, caller()});
        step.made = ids;
        break;
      case 3:
        set(Unlink{directory(), name(), caller(), {}, draw(2) == 0});
        break;
      case 4:
        set(RemoveDirectory{directory(), name(), caller()});
        break;
      case 5:
      case 6:
        set(Rename{directory(), name(), directory(), name(), static_cast<RenameMode>(draw(3)), caller()});
        break;
      case 7:
        set(Link{inode(), directory(), name(), caller()});
        break;
      case 8: {
        SetAttributes op{inode(), mode};
        op.caller = caller();
        if (draw(3) == 0) op.size = draw(100);
        set(op);
        break;
      }
      case 9:
        set(SetXattr{inode(), "user." + name(), Buffer::copy_of(name()), static_cast<XattrMode>(draw(3)),
                     caller()});
        break;
      case 10:
        set(RemoveXattr{inode(), "user." + name(), caller()});
        break;
      default: {
        CommitWrite op;
        op.inode = inode();
        const u64 offset = draw(100);
        const std::string text(1 + draw(60), 'x');
        op.extents.push_back({offset, text.size(), InlineData{Buffer::copy_of(text)}});
        op.modified = step.at;
        set(op);
      }
    }
    return step;
  }

  bool moves_directory(const Step& step) const {
    if (step.kind != Rename::kKind) return false;
    const Rename op = *wire::decode<Rename>(step.body);
    const auto is_directory = [this](InodeId parent, const std::string& entry) {
      return rows.find_entry(parent, entry).value_or(Dentry{}).type == FileType::directory;
    };
    return op.old_parent != op.new_parent &&
           (is_directory(op.old_parent, op.old_name) || is_directory(op.new_parent, op.new_name));
  }

  void expect_same() {
    for (const InodeId id : all) {
      const Result<InodeReply> there = shard.ask(GetAttributes{id});
      const std::optional<Inode> here = rows.find_inode(id);
      ASSERT_EQ(here.has_value(), there.has_value()) << id.value;
      if (here) EXPECT_EQ(*here, there->inode) << id.value;
      for (const u16 kind : {ListXattrs::kKind, GetExtents::kKind}) {
        const Buffer body =
            kind == ListXattrs::kKind ? wire::encode(ListXattrs{id}) : wire::encode(GetExtents{id, 0, 1000});
        if (here)
          EXPECT_EQ(*rows.query(ShardId{0}, kind, body), *shard.machine->query(kind, body)) << id.value;
      }
    }
    for (const InodeId id : directories)
      for (char c = 'a'; c <= 'f'; ++c) {
        const Result<InodeReply> there = shard.ask(Lookup{id, std::string(1, c)});
        const std::optional<Dentry> here = rows.find_entry(id, std::string(1, c));
        ASSERT_EQ(here.has_value(), there.has_value()) << id.value << c;
        if (here) EXPECT_EQ(here->inode, there->inode.id);
      }
  }

  std::mt19937_64 random{GetParam()};
  OneShard shard;
  HeldRows rows;
  std::vector<InodeId> directories, all;
  InodeId ids;
  i64 now = 0;
};

TEST_P(HeldRowsTest, agree_with_the_shard) {
  const cluster::RequestId nobody;
  ApplySteps batch;
  int refused = 0, done = 0;
  for (int i = 0; i < 600; ++i) {
    const Step step = some_step();
    const Result<Buffer> here = rows.run(ShardId{0}, SessionId{}, step);
    // The servers must look for a loop among the ancestors.
    if (!here && here.error().code == Errc::cross_device && moves_directory(step)) continue;
    if (here) {
      ++done;
      batch.steps.push_back(step);
      if (step.made != InodeId{}) {
        ++ids.value;
        all.push_back(step.made);
        if (step.kind == MakeDirectory::kKind) directories.push_back(step.made);
      }
    }
    if (here && draw(10) != 0) continue;
    const Result<Nothing> sent = shard.run(batch, nobody);
    ASSERT_TRUE(sent.has_value()) << sent.error().to_string();
    batch.steps.clear();
    if (!here) {
      ++refused;
      const Result<Nothing> alone = shard.run(ApplySteps{{step}}, nobody);
      ASSERT_FALSE(alone.has_value()) << "refused here: " << here.error().to_string();
      EXPECT_EQ(here.error().code, alone.error().code) << alone.error().text;
    }
    if (i % 20 == 0) expect_same();
    if (HasFatalFailure()) return;
  }
  EXPECT_GT(refused, 50);
  EXPECT_GT(done, 100);
}

INSTANTIATE_TEST_SUITE_P(Seeds, HeldRowsTest, ::testing::Range<u64>(1, 21));

// All or none, whatever the place of the one that fails.
TEST(Steps, are_applied_whole_or_not_at_all) {
  OneShard shard;
  const InodeId ids = shard.run(GrantInodes{10})->first;
  const auto create = [&](const std::string& name, u64 number) {
    const Create op{kRootInode, name, FileType::regular, 0644};
    return Step{Create::kKind, wire::encode(op), {1'700'000'000, 0}, InodeId{ids.value + number}};
  };
  const std::map<std::string, std::string> before = contents(shard.kv);
  EXPECT_EQ(shard.run(ApplySteps{{create("a", 0), create("b", 1), create("a", 2)}}).error().code,
            Errc::exists);
  EXPECT_EQ(shard.run(ApplySteps{{create("a", 0), create("b", 0)}}).error().code, Errc::exists);
  EXPECT_EQ(shard.run(ApplySteps{{create("a", 11)}}).error().code, Errc::invalid_argument);
  EXPECT_EQ(shard.ask(GetAttributes{kRootInode})->inode.size, 0u);
  EXPECT_EQ(contents(shard.kv).size(), before.size());
  EXPECT_TRUE(shard.run(ApplySteps{{create("a", 0), create("b", 1)}}).has_value());
  EXPECT_EQ(shard.ask(GetAttributes{kRootInode})->inode.size, 2u);
}

// A replica must stop there. Else it would drop the steps at their commit, and differ from the others.
TEST(Steps, of_a_later_release_are_noticed_in_a_promise) {
  const auto unknown = [](u16 kind) {
    Prepare prepare;
    prepare.parts.emplace_back(PromiseSteps{.commit = wire::encode(CommitSteps{.steps = {{.kind = kind}}})});
    return unknown_in(namespace_operations(), Prepare::kKind, wire::encode(prepare));
  };
  EXPECT_EQ(unknown(Create::kKind), std::nullopt);
  EXPECT_EQ(unknown(StepShare::kKind), "a step of kind 0x1f7") << "its parts cannot be read";
  EXPECT_EQ(unknown(0x01ff), "a step of kind 0x1ff");
}

// A snapshot and a feed of changes must be able to tell them apart.
TEST(Steps, have_stamps_of_their_own) {
  OneShard shard;
  const InodeId ids = shard.run(GrantInodes{10})->first;
  ApplySteps batch;
  for (u64 i = 0; i < 3; ++i) {
    batch.steps.push_back({Create::kKind,
                           wire::encode(Create{kRootInode, std::to_string(i), FileType::regular, 0644}),
                           {1'700'000'000, 0},
                           InodeId{ids.value + i}});
  }
  const Hlc before = shard.machine->last_hlc();
  --shard.milliseconds;  // the batch comes in the same moment, so that only the steps count
  EXPECT_TRUE(shard.run(batch).has_value());
  EXPECT_EQ(shard.machine->last_hlc().value, before.value + 3);
}

}  // namespace held_rows_test
}  // namespace claudefs::meta::testing

// Goal: switching auditing off drops no change. Method: a simulated node, and a log that holds one record.
#include "manage/audit/changes.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::manage::audit {
namespace {

TEST(AuditChanges, AuditingStaysOnUntilAFullLogIsTrimmed) {
  simulator::FileRig rig({.servers = 1, .clients = 0, .shards = 2});
  const simulator::ExtraMachine& machine = rig.machines.back();
  const feed::Source source{*machine.node, machine.mount->router(), rig.files().volume()};
  const Log log{source.router, source.volume.name};
  const auto is_audited = [&] {
    return rig.run(source.describe()).value().consumers.contains(meta::kAuditConsumer);
  };
  ASSERT_TRUE(rig.run(set_audited(source, true)));
  rig.write("recorded", Buffer::copy_of("a"));
  ASSERT_TRUE(rig.run(record_changes(source, 1)));
  rig.write("pending", Buffer::copy_of("b"));

  const Result<void> refused = rig.run(set_audited(source, false, 1));
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, Errc::no_space);
  EXPECT_TRUE(refused.error().text.contains("claudefs audit trim"));
  EXPECT_TRUE(is_audited());

  const meta::AuditHead head = rig.run(log.head()).value();
  ASSERT_TRUE(rig.run(log.trim(head.next - 1, head.hash)));
  ASSERT_TRUE(rig.run(set_audited(source, false, 1)));
  EXPECT_FALSE(is_audited());
  std::string lines;
  ASSERT_TRUE(rig.run(log.read_last(10, [&](const std::string& line) {
    lines += line;
    return Result<void>();
  })));
  EXPECT_TRUE(lines.contains("/pending")) << lines;
}

}  // namespace
}  // namespace claudefs::manage::audit

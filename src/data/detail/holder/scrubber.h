// Reads everything that this node's journal and shard store hold, and its other files, again and again at a
// limited rate. So it finds damage while good copies exist. A damaged shard no longer counts as held, and is
// reported to the leader of its segment, which lays the segment out anew.
#pragma once

#include <map>
#include <set>

#include "data/detail/background/background.h"
#include "data/detail/holder/strip_server.h"
#include "data/scrub.h"
#include "store/journal.h"
#include "store/shard_store.h"

namespace claudefs::data {

class Scrubber {
 public:
  // `every`: how often a pass begins by itself; more than zero.
  Scrubber(Background& background, StripServer& strips, store::Journal& journal, store::ShardStore& shards,
           runtime::Duration every, std::function<std::vector<ScrubFile>()> files)
      : background_(background),
        strips_(strips),
        journal_(journal),
        shards_(shards),
        every_(every),
        files_(std::move(files)),
        wake_(background.env.executor()) {}
  runtime::Task<void> run();  // until stopping
  // Reports damage that is still there to the leaders, again after a while. Call this often.
  runtime::Task<void> report();
  void begin_now();
  void set_every(runtime::Duration every) {
    every_ = every;
    wake();
  }
  void wake() { wake_.notify_all(); }
  ScrubReply status();

 private:
  runtime::Task<void> pass();
  runtime::Task<std::optional<store::ShardKey>> count_shards();
  runtime::Task<bool> check_shards(std::optional<store::ShardKey> after, std::optional<store::ShardKey> last);
  runtime::Task<bool> turn(u64 bytes);
  runtime::Task<void> wait(runtime::Duration time);
  runtime::Task<void> wait_for_next(runtime::Instant first);
  runtime::Task<void> check(store::OpenSegment held);
  runtime::Task<void> check(store::ShardInfo shard);
  runtime::Task<void> check(ScrubFile file);
  runtime::Task<void> look_again_at_files();
  void note_verified(u64 bytes);
  void settle();
  bool is_asked() const { return asked_ > status_.pass; }

  Background& background_;
  StripServer& strips_;
  store::Journal& journal_;
  store::ShardStore& shards_;
  runtime::Duration every_;
  std::optional<runtime::Instant> began_;  // the last pass
  const std::function<std::vector<ScrubFile>()> files_;
  runtime::Condition wake_;
  ScrubReply status_;
  u64 asked_ = 0;  // the pass that begin_now() asked for
  bool hurry_ = false;
  struct BadShard {
    runtime::Instant report_at;
    bool unneeded = false;  // the leader of its segment says that nothing refers to it
    bool counted = false;   // in `status_`, which leaves out what only reads have found
  };
  // Damage that was found and is still there.
  std::map<store::ShardKey, BadShard> bad_shards_;
  std::set<SegmentId> bad_journals_;
  std::map<std::string, ScrubFile> bad_files_;
  runtime::Instant look_again_at_{};
};

}  // namespace claudefs::data

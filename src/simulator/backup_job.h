// Users share content between volumes, while an operator changes tier policies, clones and rotates keys.
//
// The oracle restores every backup that is listed as complete from a copy of the bucket. It must hold
// - every file and snapshot of a volume that has tier=cache in it, and
// - what is left of every file that an earlier complete backup held, unless its volume has tier=off in it.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "client/snapshots.h"
#include "node/metadata_copy.h"
#include "sim/run.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {

// Call its functions from outside the machines' coroutines. They run the world until they are done.
class BackupJob {
 public:
  // The servers begin with a release that supports `level`.
  BackupJob(u64 seed, u32 servers, u32 level = store::kNewestFormat);
  ~BackupJob();

  // Only a volume with Dedupe::volume can have tier=off.
  void create_volume(const std::string& name, meta::TierPolicy policy,
                     meta::Dedupe dedupe = meta::Dedupe::cluster);
  void set_tier(const std::string& volume, meta::TierPolicy policy);
  // Files with the same `content` are duplicates. With another `variant` they differ in a few bytes.
  void write(const std::string& volume, u64 content, u64 variant = 0);
  // Removes the volume's files, except for those whose `content` is a multiple of `but_every`.
  void remove(const std::string& volume, u64 but_every = 0);
  // Cuts them to half of their size, with the same exceptions. The servers then repack the rest.
  void truncate(const std::string& volume, u64 but_every = 0);
  void clone(const std::string& source, const std::string& name);  // from a snapshot, which stays
  void reencrypt();
  void upgrade();         // also calls forget_backups()
  void forget_backups();  // earlier backups and violations no longer count

  void pass(runtime::Duration time);  // judges new backups meanwhile
  void act_at_random();
  // Waits for a new complete backup, and then judges all that are still listed.
  void finish();

  Cluster& cluster() { return cluster_; }
  cluster::Router& router() { return files_of(meta::kDefaultVolumeName).router(); }
  runtime::Env& env() { return *machine_.node; }
  template <class T>
  Result<T> run(runtime::Task<Result<T>> task);
  const std::vector<std::string>& violations() const { return violations_; }
  u64 backups_judged() const { return backups_judged_; }

 private:
  struct File {
    std::string volume, path;
    u64 content = 0, variant = 0;
    meta::Hlc synced{};
    meta::Hlc removed{~u64{0}};     // it exists at least until then
    meta::Hlc in_backup{~u64{0}};   // the first complete backup that held it
    std::vector<meta::Hlc> halved;  // not before these times
  };

  client::ClusterMount& files_of(const std::string& volume);
  meta::Hlc now(i64 offset_ms) const;
  std::vector<File*> live_files(const std::string& volume, u64 but_every);
  void set_tier_if_permitted(const std::string& volume, meta::TierPolicy policy);
  void strike();
  void note_failure(const std::string& what, const Error& error);
  std::vector<node::KeptCopy> complete_backups();
  void judge(const node::KeptCopy& backup);
  runtime::Task<Result<void>> compare(Cluster* restored, ExtraMachine* reader, meta::Hlc at);

  Cluster cluster_;
  sim::RandomStream random_;
  ExtraMachine machine_;
  std::map<std::string, std::unique_ptr<client::ClusterMount>> mounts_;
  std::vector<std::string> volumes_{meta::kDefaultVolumeName};
  std::deque<File> files_;
  meta::Hlc judged_from_{}, judged_until_{};
  u64 backups_judged_ = 0;
  std::vector<std::string> violations_;
};

template <class T>
Result<T> BackupJob::run(runtime::Task<Result<T>> task) {
  return sim::run(cluster_.world(), *machine_.node, std::move(task), std::chrono::minutes(20))
      .value_or(Result<T>(fail(Errc::timed_out, "it does not end")));
}

}  // namespace claudefs::simulator

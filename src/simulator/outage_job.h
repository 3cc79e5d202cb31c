// A writer whose machine is cut off or paused at any moment, and a rival on another machine. The promise:
//  - Where the rival only looks or uses other names, no call of the writer fails and nothing is lost.
//  - Where both write, the rival's later bytes win, and the writer's are in the file or in lost+found.
//  - A lock that the rival did not ask for stays. Under a lock that it got, the writer cannot write.
#pragma once

#include "simulator/extra_mount.h"
#include "simulator/invariants.h"

namespace claudefs::simulator {

class OutageJob {
 public:
  OutageJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain);
  ~OutageJob();
  OutageJob(const OutageJob&) = delete;
  OutageJob& operator=(const OutageJob&) = delete;
  bool is_done() const { return done_; }

 private:
  using Name = std::pair<InodeId, std::string>;
  struct Contest {
    Name name;
    std::string written;  // by the writer, whose close has succeeded
    InodeId locked{};
    bool rival_wrote = false, rival_locked = false;
  };

  runtime::Task<void> run();
  runtime::Task<Result<void>> prepare();
  runtime::Task<Result<void>> round();
  void strike();
  runtime::Task<Result<void>> change_own_file();
  runtime::Task<Result<void>> edit(client::HandleId handle, std::string* content);
  runtime::Task<Result<void>> contest(client::HandleId lock);
  // Runs `work` on the rival's machine; rival_done() waits for it.
  void start_rival(runtime::Task<Result<void>> work);
  runtime::Task<void> run_rival(runtime::Task<Result<void>> work);
  runtime::Task<Result<void>> rival_done();
  runtime::Task<Result<void>> mount_rival();
  runtime::Task<Result<void>> interfere();
  runtime::Task<Result<void>> try_lock();
  runtime::Task<Result<void>> verify();
  runtime::Task<Result<bool>> is_recovered(std::string in_place);
  client::ClusterMount::Settings settings(client::NameSync names) const;
  bool one_in(u64 count) { return random_.between(1, count) == 1; }
  std::string new_content();
  Name any_own_name();

  Cluster& cluster_;
  std::string name_;
  sim::RandomStream random_;
  Complain complain_;
  ExtraMachine writer_, rival_;
  std::vector<InodeId> own_directories_;
  InodeId shared_directory_{};
  std::map<Name, std::string> own_files_;
  Contest contest_;
  std::optional<Result<void>> rival_result_;
  runtime::Instant healed_{};
  u64 serial_ = 0;
  bool done_ = false;
};

}  // namespace claudefs::simulator

// The operations of the clients: weighted POSIX operations on few names, whose answers go to the oracles. An
// operation depends only on (seed, client, lane, index) and on the state in which it runs, so leaving one out
// does not change the random choices of the others.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <set>

#include "simulator/cluster.h"
#include "simulator/content_oracle.h"
#include "simulator/lock_oracle.h"
#include "simulator/namespace_oracle.h"
#include "simulator/run.h"
#include "simulator/script.h"

namespace claudefs::simulator {

class Workload {
 public:
  Workload(Cluster& cluster, const Plan& plan, Report& report, const Trace& trace);
  ~Workload();

  // Starts the client's lanes, which run until pause(). Call it when a client has become ready.
  void run_on(Client& client);
  void pause() { paused_ = true; }
  void resume() { paused_ = false; }
  // Ends the client's process. Its pending operations are lost, and what it had not made durable.
  void crash(Client& client);
  bool idle() const { return busy_lanes_ == 0; }
  std::string oldest_operation() const;

  // Two clients pass a new file to and fro. `strike` is called once meanwhile, from outside all machines,
  // with the client whose write was just answered.
  void hand_over(Client& one, Client& other, sim::RandomStream random,
                 std::function<void(InodeId, Client&)> strike);

  // Runs the steps one after the other and judges each. Files stay open until a step closes them.
  runtime::Task<void> perform_script(Client* client, Script script);
  // Everything that the oracles know now. `version()` changes when this knowledge does.
  struct Knowledge {
    NamespaceOracle names;
    ContentOracle content;
    std::vector<u64> under_way;
    u64 last_number = 0, last_write = 0;
  };
  Knowledge knowledge() const;
  u64 version() const { return notes_; }
  // Continues with the knowledge from another world. `died` has died, and operations that were under way are
  // lost.
  void adopt(const Knowledge& known, Process died);
  // Reads some files through the client, all at once.
  void look_around(Client& client, sim::RandomStream random);

  // Call when no lost operation can still take effect.
  void settle() {
    take_counts();
    names_.settle();
  }
  // Call at the end, when all deaths and lost sessions are known.
  void judge_suspicions();
  // Walks the whole tree through a client and judges everything that it sees.
  runtime::Task<void> audit(Client* client);
  void violation(std::string text);
  void note(const std::string& text);

 private:
  struct OpenFile {
    client::HandleId handle;
    InodeId inode{};
    bool writable = false;
    std::shared_ptr<void> held =
        // Shared by all that use the file: a kernel closes a file only after its last use.
        std::make_shared<int>();
  };
  struct Lane {
    Client* client;
    u32 number;
    u64 life;
  };
  using Random = sim::RandomStream;
  template <class T>
  using Task = runtime::Task<T>;

  Task<void> lane(Lane lane);
  Task<void> one(Lane lane, u32 index);
  Task<void> namespace_operation(Client* client, Random* random, u64 kind);

  // Calls one verb and gives its answer to the linearizer.
  Task<Outcome> perform(Client* client, Operation operation);
  // Reads a whole directory page by page. Each page is one operation of the history.
  Task<Outcome> list(Client* client, Operation read);
  Task<void> walk(Client* client);
  Task<Outcome> call(Client* client, const Operation* operation);
  Operation make(Client* client, Verb verb);
  void learn(const Operation& operation, const Outcome& outcome);

  // Content.
  Task<void> write_file(Client* client, Random* random);
  Task<void> write_edition(Client* client, Random* random);
  Task<void> read_file(Client* client, Random* random);
  Task<void> sample_file(Client* client, Random* random);
  Task<void> truncate_file(Client* client, Random* random);
  Task<void> use_open_file(Client* client, Random* random);
  Task<Result<InodeId>> find_file(Client* client, Random* random, bool make_it);
  Task<Result<OpenFile>> open(Client* client, InodeId inode, bool writable);
  Task<void> write(Client* client, OpenFile file, u64 number, u64 offset, u64 length);
  Task<Result<void>> sync(Client* client, OpenFile file, bool by_flush);
  Task<void> release(Client* client, OpenFile file);
  void committed(const Client& client, const OpenFile& file, Instant called);
  Task<Result<void>> read(Client* client, OpenFile file, u64 offset, u64 length);
  Task<void> truncate(Client* client, InodeId inode, u64 size);
  Task<void> make_hole(Client* client, OpenFile file, client::AllocateMode mode, u64 offset, u64 length);
  Task<void> stat_file(Client* client, Random* random);
  Task<void> look_at(Client* client, InodeId inode);
  Task<Result<client::Inode>> stat(Client* client, InodeId inode);
  u64 draw_length(Random& random) const;

  // Scripts.
  Task<void> perform_step(Client* client, Step step);
  Task<void> change_content(Client* client, Step step);
  Task<InodeId> find(Client* client, std::string path);
  Task<Result<OpenFile>> opened(Client* client, std::string path);
  Task<void> copy(Client* client, OpenFile from, OpenFile to, u64 offset, u64 length);

  // Hand-over.
  struct Handover;
  void give_turn(std::shared_ptr<Handover> shared, unsigned side, bool only_looks, runtime::Duration delay);
  void begin_turn(const Client& client);
  void end_turn(const Client& client);
  Task<Result<void>> open_shared(std::shared_ptr<Handover> shared, unsigned side);
  Task<void> turn(std::shared_ptr<Handover> shared, unsigned side);
  Task<void> look(std::shared_ptr<Handover> shared, unsigned side);
  Task<void> read_and_write(std::shared_ptr<Handover> shared, unsigned side);

  // Volumes besides the mounted one: each is created, used and deleted by one lane.
  enum class VolumeFate : u8 { there, gone, unsure };
  Task<void> use_volume(Client* client, Random* random);
  Task<Result<void>> fill_volume(Client* client, client::FileSystem* files, Random* random);
  Task<void> try_to_cross(Client* client, client::FileSystem* files, InodeId theirs);
  Task<void> end_volume(Client* client, std::string name, Random* random);
  Task<void> audit_volumes(Client* client);

  // What is durable, and what is lost (NameSync::fast).
  struct SyncCall {
    Instant at;
    NamespaceOracle::Sync names;
  };
  SyncCall begin_sync(const Client& client);
  // The client's sync has succeeded: all changes are durable that were answered before `call`.
  void all_durable(const Client& client, SyncCall call);
  Task<void> sync_names(Client* client, Random* random);
  void note_maker(const Operation& operation, InodeId inode);
  void take_counts();  // before a call and after an answer
  void complain(NamespaceOracle::Violation wrong);

  // Locks.
  Task<void> hold_lock(Client* client, Random* random);
  Task<void> watch_wait(Client* client, client::HandleId handle, u64 number, bool flock);
  void lost(Process by);
  void note_lost_sessions(const Client& client);

  Task<void> audit_entry(Client* client, InodeId directory, std::string name, std::deque<InodeId>* next);
  Task<void> audit_content(Client* client, InodeId inode, u64 size);

  Instant now() const { return cluster_.world().now(); }
  Process process(const Client& client) const { return {client.number, client.life}; }
  std::string draw_name(Random& random) const {
    return std::string(1, static_cast<char>('a' + random.between(0, plan_.names - 1)));
  }
  InodeId some_directory(const Client& client, Random& random) const {
    return known_to(client, directories_[random.between(0, directories_.size() - 1)]);
  }
  InodeId some_inode(const Client& client, Random& random) const {
    return known_to(client, inodes_[random.between(0, inodes_.size() - 1)]);
  }
  // The root instead of an inode that only its maker can know.
  InodeId known_to(const Client& client, InodeId inode) const {
    const auto at = unshared_.find(inode);
    return at == unshared_.end() || at->second.client == client.number ? inode : root_;
  }

  Cluster& cluster_;
  const Plan& plan_;
  Report& report_;
  const Trace& trace_;
  NamespaceOracle names_;
  ContentOracle content_;
  LockOracle locks_;
  const InodeId root_;
  std::vector<InodeId> directories_{root_};
  std::vector<InodeId> inodes_{root_};  // some inodes that were seen, directories included
  // Made by a client that has not told the servers yet. Others learn such an id only from a name, and the
  // question for that name makes it durable.
  struct Unshared {
    u32 client = 0;
    u64 made = 0;  // the client's count
  };
  std::map<InodeId, Unshared> unshared_;
  std::map<u32, std::vector<OpenFile>> open_files_;  // by client
  std::map<u64, std::pair<u32, Operation>> under_way_;
  // By client and lane; continues after a crash of the client.
  std::map<std::pair<u32, u32>, u32> next_index_;
  std::map<u32, u32> lanes_running_;  // by client
  std::deque<std::string> recent_;
  std::map<Process, u64> sessions_lost_;  // as many as the content oracle was told of
  u64 last_number_ = 0;
  u64 last_lock_ = 0;
  u64 last_volume_ = 0;
  Random policies_;  // draws the policies of volumes; separate from the lanes' random streams
  std::map<std::string, VolumeFate> volumes_;  // those that lanes created
  u64 last_write_ = 16;                        // lower numbers stand for content that many files share
  u64 answers_ = 0;
  u64 notes_ = 0;
  u32 busy_lanes_ = 0;
  bool paused_ = false;
  bool auditing_ = false;
};

}  // namespace claudefs::simulator

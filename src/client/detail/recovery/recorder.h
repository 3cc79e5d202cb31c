// Keeps the client's state in a RecordStore, for a process that continues after this one has died:
// docs/architecture/crash-recovery.md. The parts of the client say what they have changed. Without a store,
// nothing here has any effect.
#pragma once

#include <map>

#include "client/record_store.h"
#include "client/types.h"

namespace claudefs::client {

class BufferRecords;
class State;
struct BufferRequest;
struct OpenFile;

// A mutation that may have reached its shard.
struct SavedRequest {
  SessionId session{};
  u64 sequence = 0;
  ShardId shard{};
  u16 kind = 0;
  CallId call = {};             // of which it is the effect
  InodeId file{};               // whose content or attributes it changes
  u64 replayed = 0;             // it carries so many changes from the front of the replay log
  std::vector<u64> steps = {};  // or these of the queue
  static auto fields(auto& self) {
    return field_list(self.session, self.sequence, self.shard, self.kind, self.call, self.file, self.replayed,
                      self.steps);
  }
};

class Recorder {
 public:
  using Records = std::vector<std::shared_ptr<Record>>;

  Recorder(State* state, std::shared_ptr<RecordStore> store);
  ~Recorder();
  static Recorder& none();  // for tests of single parts
  explicit operator bool() const { return store_ != nullptr; }
  RecordStore& store() const { return *store_; }

  // A successor finds the state of the last commit. So commit before anything leaves the process that
  // relies on a change, and only while all other tasks are suspended.
  void commit();
  bool has_changes() const;

  // One record for each kind and key.
  void set(RecordKind kind, u64 key, Record record);
  void set(RecordKind kind, u64 key, ByteSpan body) { set(kind, key, store_->put(kind, body)); }
  bool has(RecordKind kind, u64 key) const { return keyed(kind).contains(key); }
  void erase(RecordKind kind, u64 key);
  void erase_below(RecordKind kind, u64 key);

  // These are read at the next commit.
  void handle_changed(HandleId handle);
  void all_handles_changed();
  void file_changed(InodeId file);
  void losses_changed() {
    if (store_) has_new_losses_ = true;
  }

  // The bytes that a file has buffered. `lent`: the record that another reactor has published for them.
  void wrote(InodeId file, u64 offset, const Buffer& data, Record lent);
  void committed(const OpenFile& file, const BufferRequest& request);  // they have left `flushing`
  void truncated(const OpenFile& file, u64 size);
  void buffer_changed(InodeId file);  // in any other way

  // Lives from before the request is sent until its outcome is part of the state.
  class [[nodiscard]] Request {
   public:
    Request(Recorder& recorder, SavedRequest request);
    ~Request();
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;

   private:
    Recorder& recorder_;
    u64 sequence_ = 0;  // 0: nothing is recorded, or an outer one has done that
  };
  void next_batch_has(ShardId shard, const std::vector<u64>& steps);

  // In the same turn as the call's effect.
  void took_effect(CallId call, u16 kind, const Buffer& reply = {});

  // When a replay takes the buffers and the queue, it keeps their records until it has its own.
  Records take_pending();

 private:
  using Keyed = std::map<u64, Record>;
  struct UnderWay {
    SavedRequest request;
    std::shared_ptr<Record> record;
  };
  Keyed& keyed(RecordKind kind) { return keyed_[static_cast<std::size_t>(kind)]; }
  const Keyed& keyed(RecordKind kind) const { return keyed_[static_cast<std::size_t>(kind)]; }
  void record_changes();
  bool is_session_current() const;
  void record_session();
  void record_requests();
  void record_file(InodeId inode);
  void record_handle(HandleId id);

  State* const state_;
  const std::shared_ptr<RecordStore> store_;
  std::array<Keyed, static_cast<std::size_t>(RecordKind::count)> keyed_;
  std::unique_ptr<BufferRecords> buffers_;
  std::map<u64, UnderWay> requests_;  // by sequence number
  std::vector<u64> new_requests_;
  std::map<ShardId, std::vector<u64>> next_batches_;
  std::vector<HandleId> changed_handles_;
  std::vector<InodeId> changed_files_;
  bool has_new_losses_ = false;
  SessionId session_{};
  u32 level_ = 0;
  u64 request_bound_ = 0, handle_bound_ = 0;
};

}  // namespace claudefs::client

// The requests of /dev/fuse over io_uring: one queue for each possible CPU, each with some entries.
//
// An entry is room for one request and its answer. The kernel fills an entry of the queue of the CPU on which
// the program runs, and keeps the entry until the program has its answer. A request may wait for long, for a
// lock of another program, say. So whenever a queue gets short of empty entries, it is given more. A request
// that found none waits in the kernel until any answer passes through that queue: see find_left_behind().
//
// Entries cost little: the kernel uses those first that it used last, and memory that nobody touches is none.
// What large requests have touched goes back to the system after some seconds without use.
#pragma once

#include <sys/uio.h>

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "runtime/detail/descriptor.h"
#include "runtime/detail/fuse_queue_protocol.h"
#include "runtime/detail/offload_pool.h"
#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"

namespace claudefs::runtime::detail {

class FuseQueues {
 public:
  using Shared = std::shared_ptr<FuseQueues>;
  // The queues that belong to these further reactors, of a process with `count` reactors. 0: all queues.
  struct Share {
    std::vector<unsigned> reactors;
    unsigned count = 0;
  };
  // Errors: unsupported, with what is missing.
  static Result<Shared> prepare(UringLoop& loop, OffloadPool& pool, int device, std::size_t bytes_max,
                                const Share& share);

  // Registers the entries. Errors: unsupported if the kernel refuses them; requests then come from the
  // device.
  static Task<Result<void>> open(Shared self, std::function<void(Buffer)> take);
  // Answers the request, if it came through a queue. Else returns false. The kernel has the answer after the
  // next submission.
  bool answer(u64 request, const std::vector<Buffer>& pieces);
  // Makes sure that the kernel has all answers before something else that it is told.
  void submit_answers();
  // No request is taken any more. What the kernel still holds ends with the mount or with the loop.
  void close() { closed_ = true; }

 private:
  struct Queue;
  // Memory that costs nothing until it is touched.
  class Room {
   public:
    explicit Room(std::size_t bytes);
    ~Room();
    Room(const Room&) = delete;
    Room& operator=(const Room&) = delete;
    std::byte* data() const { return data_; }
    void forget(std::size_t from, std::size_t to) const;  // the content, and the memory with it

   private:
    std::byte* data_ = nullptr;
    std::size_t bytes_;
  };
  struct Entry : DeviceCommand {
    Entry(Queue& q, std::size_t bytes) : queue(q), rest(bytes) {}
    Queue& queue;
    FuseEntryHead head{};
    Room rest;
    iovec parts[2]{};
    std::size_t touched = 0;
    bool used = false;  // since give_back() looked
    u64 taken = 0;      // the number of the last request
  };
  struct Queue {
    u16 number = 0;
    unsigned entries = 0;
    unsigned empty = 0;  // those that the kernel may fill, or has just filled
    u64 requests = 0;
    u64 requests_at_own = 0;  // when that came which find_left_behind() causes; 0: it has not come
    u64 answers = 0;
    bool watched = false;
  };

  FuseQueues(UringLoop& loop, OffloadPool& pool, Descriptor device, std::size_t bytes_max)
      : loop_(loop), pool_(pool), device_(std::move(device)), bytes_max_(bytes_max) {}
  Result<void> add_entry(Queue& queue);
  void start_entry(const Shared& self, Entry& entry);
  static Task<void> serve(Shared self, Entry& entry);
  void take_request(Entry& entry);
  void refill(const Shared& self, Queue& queue);
  void submit(Entry& entry, FuseCommand command);
  static Task<void> find_left_behind(Shared self, Queue& queue);
  Task<void> ask_for_a_request(u16 queue);
  static Task<void> give_back(Shared self);

  UringLoop& loop_;
  OffloadPool& pool_;
  Descriptor device_;
  std::size_t bytes_max_;
  unsigned empty_wanted_ = 0;  // in each queue
  std::function<void(Buffer)> take_;
  std::vector<Queue> queues_;
  std::vector<std::unique_ptr<Entry>> entries_;
  std::map<u64, Entry*> unanswered_;  // by the number of the request
  int refused_ = 0;                   // the errno of the last entry that the kernel did not take
  bool unsubmitted_ = false;
  bool giving_back_ = false;
  bool closed_ = false;
};

}  // namespace claudefs::runtime::detail

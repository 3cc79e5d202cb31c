// What the servers of a process's reactors share: the list of connections, and the way to each other.
#pragma once

#include "net/server_control.h"
#include "runtime/published.h"

namespace claudefs::net {
namespace detail {
class ReactorDispatcher;
}

// Any reactor may use it.
class ServerGroup final : public std::enable_shared_from_this<ServerGroup> {
 public:
  explicit ServerGroup(std::vector<runtime::Executor*> executors);
  unsigned count() const { return static_cast<unsigned>(executors_.size()); }
  std::size_t crowded_from = 16384;  // connections; a busy one has 300 KiB of buffers. Set it before listen()
  const runtime::Published<ClientRights> rights;  // see override_rights(); read it through a reader()

  // Call it on `reactor`. Null: its server is gone.
  void set_dispatcher(unsigned reactor, detail::ReactorDispatcher* dispatcher) {
    dispatchers_[reactor] = dispatcher;
  }
  // Runs `work` on `reactor`, in order. Its argument is null if no server runs there.
  void post(unsigned reactor, std::function<void(detail::ReactorDispatcher*)> work);
  // Runs `work` as a handler of that reactor's server, within the caller's trace. Errors: those of `work`,
  // unavailable (it has not run), timed_out.
  using Work = std::function<runtime::Task<Result<Reply>>(detail::ReactorDispatcher&)>;
  runtime::Task<Result<Reply>> run(runtime::Executor& caller, unsigned reactor, Work work,
                                   runtime::Instant deadline);

  struct Entry {
    bool is_bulk = false;
    unsigned reactor = 0;
    ConnectionInfo info;
    std::string outdated_peer;  // its name, unless it uses the next authority
  };
  // Lists a connection while it exists.
  class Listing {
   public:
    Listing(std::shared_ptr<ServerGroup> group, Entry entry);
    ~Listing();
    Listing(const Listing&) = delete;
    Listing& operator=(const Listing&) = delete;

   private:
    std::shared_ptr<ServerGroup> group_;
    u64 id_ = 0;
  };
  std::vector<Entry> connections() const;  // in the order in which they came
  std::size_t connection_count() const;
  // The further reactor with the fewest bulk connections; equal ones take turns.
  unsigned reactor_for_bulk();

 private:
  const std::vector<runtime::Executor*> executors_;
  std::vector<detail::ReactorDispatcher*> dispatchers_;  // each element belongs to its reactor
  mutable runtime::ThreadLock lock_;                     // for the rest
  std::map<u64, Entry> connections_;
  std::vector<unsigned> bulk_counts_;  // by reactor
  u64 last_id_ = 0;
  unsigned last_chosen_ = 0;
};

}  // namespace claudefs::net

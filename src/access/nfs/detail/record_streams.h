// The sockets and the record marking of a server's connections. From three reactors, the further ones run
// them.
#pragma once

#include <map>

#include "runtime/owner.h"
#include "runtime/per_reactor.h"

namespace claudefs::access::nfs::detail {

class RecordStreams {
 public:
  struct Limits {
    std::size_t record_most = 0;
    runtime::Duration send_within{};
    std::size_t calls_at_once = 0, answers_most = 0;  // as in RpcServerOptions, for intercepted records
  };
  // Runs on a further reactor. If it returns a task, that makes the reply, and read() omits the record.
  using Intercept =
      std::function<std::optional<runtime::Task<std::vector<Buffer>>>(runtime::Env&, const Buffer& record)>;
  struct Id {
    unsigned reactor = 0;
    u64 number = 0;
  };
  RecordStreams(runtime::Env& env, Limits limits);  // the main reactor's, for which the methods are
  RecordStreams(runtime::Env& env, Limits limits, std::nullptr_t) : env_(env), limits_(limits) {}
  RecordStreams(const RecordStreams&) = delete;
  ~RecordStreams();

  runtime::Task<Id> add(std::unique_ptr<runtime::Stream> stream, Intercept intercept);
  // The records that have arrived: one at least, none at the end of the stream. Errors: the stream's;
  // too_big.
  runtime::Task<Result<std::vector<Buffer>>> read(Id id);
  // Records go out in the order of the calls. A failure closes the stream.
  runtime::Task<Result<void>> send(Id id, std::vector<Buffer> record);
  void close(Id id);
  runtime::Task<Result<void>> remove(Id id);  // after close(); waits for the intercepted records

 private:
  struct Open;
  Result<std::shared_ptr<Open>> find(u64 number) const;
  runtime::Task<Result<void>> add_here(u64 number, std::unique_ptr<runtime::Stream> stream,
                                       Intercept intercept);
  runtime::Task<Result<std::vector<Buffer>>> read_here(u64 number);
  runtime::Task<Result<void>> send_here(u64 number, std::vector<Buffer> record);
  runtime::Task<void> reply_here(std::shared_ptr<Open> open, u64 number,
                                 runtime::Task<std::vector<Buffer>> reply, runtime::Semaphore::Permit permit);
  void close_here(u64 number);
  runtime::Task<Result<void>> remove_here(u64 number);

  runtime::Env& env_;
  const runtime::Owner owner_{env_};
  const Limits limits_;
  u64 last_number_ = 0;
  std::map<u64, std::shared_ptr<Open>> open_;
  runtime::PerReactor<RecordStreams> all_;  // only the main reactor's has it
  runtime::Scope replies_{env_.executor()};
};

}  // namespace claudefs::access::nfs::detail

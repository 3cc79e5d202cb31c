#include "access/nfs/detail/record_streams.h"

#include "access/nfs/detail/record_reader.h"
#include "base/log.h"

namespace claudefs::access::nfs::detail {

using runtime::Task;

namespace {

// Closes a stream at a time, unless it is destroyed before.
class Deadline final : public runtime::TimerNode {
 public:
  Deadline(runtime::Env& env, runtime::Stream& stream, runtime::Duration within)
      : executor_(env.executor()), stream_(stream) {
    due = env.now() + within;
    executor_.arm(*this);
  }
  ~Deadline() override {
    if (armed_) executor_.disarm(*this);
  }
  void fire() override {
    log::warn("nfs", "a connection is closed: the client does not take its answers",
              {log::kv("client", stream_.peer())});
    stream_.close();
  }

 private:
  runtime::Executor& executor_;
  runtime::Stream& stream_;
};

}  // namespace

struct RecordStreams::Open {
  Open(runtime::Executor& executor, std::unique_ptr<runtime::Stream> accepted, const Limits& limits)
      : stream(std::move(accepted)),
        records(*stream, limits.record_most),
        sending(executor),
        calls(executor, limits.calls_at_once),
        sent(executor) {}
  std::unique_ptr<runtime::Stream> stream;
  RecordReader records;
  runtime::Mutex sending;
  bool is_closed = false;
  Intercept intercept;
  runtime::Semaphore calls;
  std::size_t waiting = 0;  // bytes of its replies that are not sent yet
  runtime::Condition sent;
};

RecordStreams::RecordStreams(runtime::Env& env, Limits limits) : env_(env), limits_(limits) {
  using All = runtime::PerReactor<RecordStreams>;
  all_ = All::create(env, this, [limits](runtime::Env& its, const All&) {
    return std::make_shared<RecordStreams>(its, limits, nullptr);
  });
}

RecordStreams::~RecordStreams() {
  if (all_) all_.close();
}

auto RecordStreams::add(std::unique_ptr<runtime::Stream> stream, Intercept intercept) -> Task<Id> {
  const Id id{all_.move_in_turn(*stream), ++last_number_};
  const auto moved = std::make_shared<std::unique_ptr<runtime::Stream>>(std::move(stream));
  if (id.reactor == 0) intercept = nullptr;
  const auto add = [id, moved, intercept](RecordStreams& its) {
    return its.add_here(id.number, std::move(*moved), intercept);
  };
  auto step = id.reactor == 0 ? add(*this) : all_.call<void>(env_, id.reactor, add);
  (void)co_await std::move(step).result();
  co_return id;
}

Task<Result<std::vector<Buffer>>> RecordStreams::read(Id id) {
  if (id.reactor == 0) return read_here(id.number);
  return all_.call<std::vector<Buffer>>(env_, id.reactor,
                                        [id](RecordStreams& its) { return its.read_here(id.number); });
}

Task<Result<void>> RecordStreams::send(Id id, std::vector<Buffer> record) {
  if (id.reactor == 0) return send_here(id.number, std::move(record));
  return all_.call<void>(env_, id.reactor, [id, record = std::move(record)](RecordStreams& its) mutable {
    return its.send_here(id.number, std::move(record));
  });
}

void RecordStreams::close(Id id) {
  if (id.reactor == 0) return close_here(id.number);
  all_.post(id.reactor, [id](RecordStreams& its) { its.close_here(id.number); });
}

Task<Result<void>> RecordStreams::remove(Id id) {
  if (id.reactor == 0) return remove_here(id.number);
  return all_.call<void>(env_, id.reactor, [id](RecordStreams& its) { return its.remove_here(id.number); });
}

auto RecordStreams::find(u64 number) const -> Result<std::shared_ptr<Open>> {
  owner_.check();
  const auto found = open_.find(number);
  if (found == open_.end() || found->second->is_closed)
    return fail(Errc::connection_lost, "the connection is closed");
  return found->second;
}

Task<Result<void>> RecordStreams::add_here(u64 number, std::unique_ptr<runtime::Stream> stream,
                                           Intercept intercept) {
  open_[number] = std::make_shared<Open>(env_.executor(), std::move(stream), limits_);
  open_[number]->intercept = std::move(intercept);
  co_return Result<void>();
}

Task<Result<std::vector<Buffer>>> RecordStreams::read_here(u64 number) {
  const std::shared_ptr<Open> open = co_await find(number);
  std::vector<Buffer> records;
  do {
    Buffer record = co_await open->records.next();
    if (record.empty()) break;
    auto reply = open->intercept ? open->intercept(env_, record) : std::nullopt;
    if (!reply) {
      records.push_back(std::move(record));
      continue;
    }
    runtime::Semaphore::Permit permit = co_await open->calls.acquire();
    while (open->waiting > limits_.answers_most) co_await open->sent.wait();
    if (open->is_closed) break;
    replies_.spawn(reply_here(open, number, std::move(*reply), std::move(permit)));
  } while (records.empty() || open->records.has_next());
  co_return records;
}

Task<void> RecordStreams::reply_here(std::shared_ptr<Open> open, u64 number, Task<std::vector<Buffer>> reply,
                                     runtime::Semaphore::Permit permit) {
  const runtime::Semaphore::Permit held = std::move(permit);  // a parameter might outlive `open`
  std::vector<Buffer> record = co_await std::move(reply);
  std::size_t size = 0;
  for (const Buffer& piece : record) size += piece.size();
  open->waiting += size;
  (void)co_await send_here(number, std::move(record));
  open->waiting -= size;
  open->sent.notify_all();
}

Task<Result<void>> RecordStreams::send_here(u64 number, std::vector<Buffer> record) {
  const std::shared_ptr<Open> open = co_await find(number);
  const auto turn = co_await open->sending.lock();
  const Deadline deadline(env_, *open->stream, limits_.send_within);
  const Result<void> sent = co_await open->stream->write(std::move(record)).result();
  if (!sent) open->stream->close();  // half a record may be out
  co_return sent;
}

void RecordStreams::close_here(u64 number) {
  const Result<std::shared_ptr<Open>> open = find(number);
  if (!open) return;
  (*open)->is_closed = true;
  (*open)->stream->close();
}

Task<Result<void>> RecordStreams::remove_here(u64 number) {
  const std::shared_ptr<Open> open = open_.at(number);
  (void)co_await open->calls.acquire(limits_.calls_at_once);
  open_.erase(number);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::detail

#include "libclaudefs/detail/client.h"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <filesystem>
#include <system_error>

#include "base/log.h"

namespace claudefs::libclaudefs {
namespace {

thread_local std::string last_error;

// On the stack of a thread that waits for the client's thread.
class Reply {
 public:
  void set(Outcome outcome) {
    const std::lock_guard lock(lock_);
    outcome_ = std::move(outcome);
    ready_.notify_one();  // under the lock, because the waiter destroys this
  }
  Outcome wait() {
    std::unique_lock lock(lock_);
    ready_.wait(lock, [this] { return outcome_.has_value(); });
    return std::move(*outcome_);
  }

 private:
  std::mutex lock_;
  std::condition_variable ready_;
  std::optional<Outcome> outcome_;
};

Task<void> reply_with(Task<Outcome> work, Reply* reply) {
  Outcome outcome = co_await std::move(work);
  work = {};  // its frames may refer to the caller's stack
  reply->set(std::move(outcome));
}

// Runs a task that is none of the session's calls.
Result<void> run_and_wait(LoopThread& loop, const std::function<Task<Result<void>>()>& work) {
  std::optional<runtime::Scope> scope;
  Reply done, cleared;
  loop.post([&] { scope.emplace(loop.env().executor()).spawn(reply_with(as_status(work()), &done)); });
  const Outcome outcome = done.wait();
  loop.post([&] {
    scope.reset();
    cleared.set(0);
  });
  (void)cleared.wait();
  if (!outcome) return fail(outcome.error());
  return {};
}

Task<Result<void>> end_session(std::unique_ptr<Session>* session) {
  const Result<void> stopped = co_await (*session)->stop().result();
  session->reset();
  co_return stopped;
}

}  // namespace

int report(int number, std::string text) {
  last_error = text.empty() ? std::generic_category().message(number) : std::move(text);
  return -number;
}

i64 value_of(const Outcome& outcome) { return outcome ? *outcome : -errno_of(outcome.error().code); }

i64 report(const Outcome& outcome) {
  const i64 value = value_of(outcome);
  return value >= 0 ? value : report(static_cast<int>(-value), outcome ? "" : outcome.error().text);
}

int invalid(const char* what) { return report(EINVAL, what); }

Result<std::shared_ptr<Client>> Client::connect(Options options) {
  std::error_code error;  // the program may change its directory before the certificate is renewed
  if (const auto file = std::filesystem::absolute(options.connect.cluster_file, error); !error)
    options.connect.cluster_file = file;
  const auto client = std::make_shared<Client>();
  TRY_ASSIGN(client->loop_,
             LoopThread::start(options.threads, options.reactors, [weak = std::weak_ptr(client)] {
               const std::shared_ptr<Client> left = weak.lock();
               if (const Result<void> ended = left ? left->shutdown() : Result<void>(); !ended)
                 log::error("library", "some writes could not be written back",
                            {log::kv("error", ended.error().text)});
             }));
  const Result<void> started = client->start(std::move(options));
  if (started) return client;
  (void)client->shutdown();
  return fail(started.error());
}

Result<void> Client::start(Options options) {
  const std::shared_lock lock(posting_);  // exit() in another thread waits for this
  if (!accepting_) return fail(Errc::cancelled, "the process is exiting");
  return run_and_wait(*loop_, [&] {
    session_ = std::make_unique<Session>(loop_->env(), std::move(options));
    return session_->start();
  });
}

int Client::with_session(const std::function<void(Session&)>& work) {
  if (is_inherited())
    return report(ENOTCONN, "the client belongs to the parent process; connect again after fork()");
  const std::shared_lock lock(posting_);
  if (!accepting_) return report(ENOTCONN, "the client is shut down");
  work(*session_);
  return 0;
}

void Client::post_within(std::function<void(Session&)> work) {
  loop_->post([this, work = std::move(work)] {
    session_->settle();
    work(*session_);
  });
}

int Client::post(std::function<void(Session&)> work) {
  return with_session([&](Session&) { post_within(std::move(work)); });
}

i64 Client::call_anywhere(OperationClass operation, const std::function<Task<Outcome>(Lane&)>& work) {
  Reply reply;
  const auto start = [&](Lane& lane) {
    lane.calls.spawn(reply_with(lane.measured(operation, work(lane)), &reply));
  };
  bool is_further = calls_anywhere_++ != 0;
  const int refused = with_session([&](Session& session) {
    is_further = is_further && session.further_lanes() != 0;
    if (is_further)
      session.post_to_further_lane(next_turn(), start);
    else
      post_within(start);
  });
  const Outcome outcome = refused != 0 ? Outcome() : reply.wait();
  --calls_anywhere_;
  if (refused != 0) return refused;
  const bool only_looks = operation == OperationClass::stat || operation == OperationClass::open;
  if (is_further && only_looks && !outcome && outcome.error().code == client::kNeedsMain)
    return call(operation, std::cref(work));
  return report(outcome);
}

i64 Client::call(OperationClass operation, const std::function<Task<Outcome>(Session&)>& work) {
  Reply reply;
  const int refused = post([&](Session& session) {
    session.calls.spawn(reply_with(session.measured(operation, work(session)), &reply));
  });
  return refused != 0 ? refused : report(reply.wait());
}

Result<void> Client::shutdown() {
  if (is_inherited()) return {};
  std::call_once(shutdown_once_, [this] {
    std::unique_lock lock(posting_);
    accepting_ = false;
    lock.unlock();
    if (session_) shutdown_result_ = run_and_wait(*loop_, [this] { return end_session(&session_); });
    loop_->stop();
  });
  return shutdown_result_;
}

i64 call(claudefs_client* client, std::initializer_list<const void*> pointers, OperationClass operation,
         const std::function<Task<Outcome>(Session&)>& work) {
  if (client == nullptr || std::ranges::count(pointers, nullptr) != 0) return invalid("an argument is NULL");
  return client->client->call(operation, work);
}

i64 call_on_file(claudefs_client* client, claudefs_fd file, Needs needs, OperationClass operation,
                 const std::function<Task<Outcome>(Session&, OpenFile&)>& work) {
  return call(client, {}, operation, [&](Session& session) {
    return session.with_file(file, needs, [&](OpenFile& open) { return work(session, open); });
  });
}

i64 call_anywhere(claudefs_client* client, std::initializer_list<const void*> pointers,
                  OperationClass operation, const std::function<Task<Outcome>(Lane&)>& work) {
  if (client == nullptr || std::ranges::count(pointers, nullptr) != 0) return invalid("an argument is NULL");
  return client->client->call_anywhere(operation, work);
}

i64 call_on_file_anywhere(claudefs_client* client, claudefs_fd file, Needs needs, OperationClass operation,
                          const std::function<Task<Outcome>(Lane&, OpenFile&)>& work) {
  return call_anywhere(client, {}, operation, [&](Lane& lane) {
    return lane.with_file(file, needs, [&](OpenFile& open) { return work(lane, open); });
  });
}

}  // namespace claudefs::libclaudefs

namespace lib = claudefs::libclaudefs;

int claudefs_api_version(void) { return CLAUDEFS_API_VERSION; }
const char* claudefs_version(void) { return CLAUDEFS_VERSION; }
const char* claudefs_last_error(void) { return lib::last_error.c_str(); }

int claudefs_connect(const char* const* options, claudefs_client** client) {
  if (client == nullptr) return lib::invalid("an argument is NULL");
  *client = nullptr;
  lib::Options parsed = lib::default_options();
  for (; options != nullptr && *options != nullptr; ++options)
    if (const auto set = lib::apply_option(parsed, *options); !set)
      return lib::report(EINVAL, set.error().text);
  auto connected = lib::Client::connect(std::move(parsed));
  if (!connected) return lib::report(claudefs::fail(connected.error()));
  *client = new claudefs_client{std::move(*connected)};
  return 0;
}

int claudefs_shutdown(claudefs_client* client) {
  if (client == nullptr) return 0;
  const auto ended = client->client->shutdown();
  return ended ? 0 : lib::report(claudefs::fail(ended.error()));
}

int claudefs_disconnect(claudefs_client* client) {
  // Destructors in a child would shut down the parent's sockets.
  if (client == nullptr || client->client->is_inherited()) return 0;
  const int status = claudefs_shutdown(client);
  delete client;
  return status;
}

#include "access/fuse/tests/model_mount.h"

#include <fmt/format.h>

#include <cstdlib>

#include "client/record_store.h"
#include "meta/lease_operations.h"

namespace claudefs::access::fuse::testing {

using runtime::Task;

namespace {

constexpr std::size_t kRecordBytes = 40 << 20;

struct [[nodiscard]] Counted {
  explicit Counted(u32& at) : count(++at) {}
  ~Counted() { --count; }
  u32& count;
};

template <class T>
struct RemoteCall {
  explicit RemoteCall(runtime::Executor& executor) : done(executor) {}
  runtime::Event done;
  Result<T> result = fail(Errc::connection_lost);
};

template <class T>
Task<void> serve_remote_call(std::shared_ptr<RemoteCall<T>> call, Task<Result<T>> work) {
  struct Ending {
    runtime::Event& done;
    ~Ending() { done.set(); }
  } const ending{call->done};
  call->result = co_await std::move(work);
}

// As over a network: either side may die without the other.
template <class T>
Task<Result<T>> call_remotely(runtime::Scope* callee, Task<Result<T>> work) {
  const auto call = std::make_shared<RemoteCall<T>>(callee->executor());
  callee->spawn(serve_remote_call(call, std::move(work)));
  co_await call->done.wait();
  co_return std::move(call->result);
}

Task<Result<net::Reply>> lost_connection() { co_return fail(Errc::connection_lost); }

Task<void> run_session(FuseSession* session) { (void)co_await session->run(); }

}  // namespace

class ModelMount::Router final : public cluster::Router {
 public:
  explicit Router(ModelMount& mount) : mount_(mount), real_(mount.cluster_.router) {}
  Task<Result<void>> refresh() override { return real_.refresh(); }
  const cluster::ClusterMap& map() const override { return real_.map(); }
  u16 shard_count() const override { return real_.shard_count(); }
  std::string address_of(NodeId node) const override { return real_.address_of(node); }
  Task<Result<Buffer>> call_raw(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) override {
    cluster::ShardReply reply = co_await call_for_leases(shard, kind, id, std::move(body));
    if (reply.code != Errc::ok) co_return fail(reply.code, std::move(reply.text));
    co_return std::move(reply.body);
  }
  Task<Result<cluster::ShardReply>> call_for_leases(ShardId shard, u16 kind, cluster::RequestId id,
                                                    Buffer body) override {
    const Counted counted(mount_.requests_);
    co_await mount_.schedule_.turn(fmt::format("{}: the shard gets {:#x}", mount_.name_, kind));
    Result<cluster::ShardReply> reply =
        co_await call_remotely(&mount_.at_server_, real_.call_for_leases(shard, kind, id, std::move(body)))
            .result();
    co_await mount_.schedule_.turn(fmt::format("{}: the shard's reply to {:#x} arrives", mount_.name_, kind));
    co_return reply;
  }

 private:
  ModelMount& mount_;
  cluster::Router& real_;
};

struct ModelMount::Process {
  explicit Process(ModelMount& mount) : router(mount), scope(mount.env_.executor()) {}
  Router router;
  std::shared_ptr<client::testing::FakeConnection> connection;
  std::shared_ptr<client::RecordStore> records;
  std::unique_ptr<client::FileSystem> files;
  std::unique_ptr<FuseSession> session;
  runtime::Scope scope;
  std::shared_ptr<bool> life = std::make_shared<bool>();
};

ModelMount::ModelMount(runtime::Env& env, client::testing::FakeCluster& cluster, Schedule& schedule,
                       std::string name, Options options)
    : env_(env),
      cluster_(cluster),
      schedule_(schedule),
      name_(std::move(name)),
      options_(options),
      kernel_(env.executor(), schedule, name_, options.version) {
  if (options.keeps_records)
    memory_ = {static_cast<std::byte*>(std::calloc(kRecordBytes, 1)), std::free};  // mapped only when used
}

ModelMount::~ModelMount() = default;

client::FileSystem& ModelMount::files() { return *process_->files; }

std::unique_ptr<ModelMount::Process> ModelMount::make_process() {
  auto process = std::make_unique<Process>(*this);
  process->connection = std::make_shared<client::testing::FakeConnection>(cluster_.router.methods);
  if (memory_)
    process->records =
        std::make_shared<client::RecordStore>(client::RecordMemory{{memory_.get(), kRecordBytes}, memory_});
  net::MethodTable& pushes = process->connection->pushes;
  const auto chunks = [shared = cluster_.chunks](SessionId, codec::DomainKey) { return shared; };
  process->files =
      client::FileSystem::create({env_, process->router, chunks, process->connection.get(), &pushes},
                                 {.client_name = name_, .records = process->records});
  pushes.intercept(meta::Recall::kMethod, [this, at = process.get(), life = std::weak_ptr(process->life)](
                                              const net::MethodTable::Handler& next, net::Request request) {
    return life.expired() ? lost_connection() : answer_recall(at, life, next(std::move(request)));
  });
  return process;
}

Task<Result<net::Reply>> ModelMount::answer_recall(Process* process, std::weak_ptr<bool> life,
                                                   Task<Result<net::Reply>> work) {
  co_await env_.executor().yield();  // a leader expects no answer before it waits for one
  co_await schedule_.turn(name_ + ": a recall arrives");
  if (life.expired()) co_return fail(Errc::connection_lost);
  ++recalls_;
  Result<net::Reply> reply = co_await call_remotely(&process->scope, std::move(work)).result();
  --recalls_;
  schedule_.note(name_ + ": the recall is answered");
  co_return reply;
}

void ModelMount::serve() {
  const SessionOptions options{.page_cache = [use = options_.page_cache] { return use; },
                               .kernel_checks_permissions = true,
                               .page_bytes = LinuxModel::kPage,
                               .io_bytes_max = 4096,
                               .readers = 1,
                               .records = process_->records};
  process_->session = FuseSession::create(env_, kernel_.open_device(), files(), options);
  process_->scope.spawn(run_session(process_->session.get()));
}

Task<Result<void>> ModelMount::start() {
  process_ = make_process();
  co_await files().start();
  serve();
  co_return co_await kernel_.initialise().result();
}

Task<Result<void>> ModelMount::hand_over() {
  co_await files().prepare_handover();
  co_await process_->session->hand_over();
  co_await files().prepare_handover();
  files().commit_records();
  schedule_.note(name_ + ": the old process has ended");
  co_return co_await crash().result();
}

Task<Result<void>> ModelMount::crash() {
  process_.reset();
  process_ = make_process();
  co_await files().start();
  if (options_.version != Linux::v5_14) kernel_.resend();
  serve();
  co_return Result<void>();
}

}  // namespace claudefs::access::fuse::testing

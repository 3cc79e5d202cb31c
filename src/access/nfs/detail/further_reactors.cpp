#include "access/nfs/detail/further_reactors.h"

#include "access/nfs/v3/program.h"
#include "runtime/batched_posts.h"

namespace claudefs::access::nfs::detail {

class FurtherReactors::Lane final : public Side, private Volumes {
 public:
  Lane(runtime::Env& env, std::string_view secret, std::shared_ptr<Exports::Published> exports,
       std::shared_ptr<const v4::SharedSessions> sessions, const runtime::PerReactor<Side>& all)
      : exports_(std::move(exports)),
        all_(all),
        context_(env, *this, secret),
        nfs3_(context_),
        nfs4_(context_, std::move(sessions)),
        books_(env, all) {
    context_.proxy_of = std::bind_front(&Lane::proxy_of, this);
  }

  bool suits(const Call& call) const {
    return v3::Nfs3::suits_further_reactor(call) || nfs4_.suits_further_reactor(call);
  }

  static Task<Answer> answer(std::shared_ptr<Lane> lane, Call call) {
    lane->context_.exports.follow(*lane->exports_);
    const bool is_nfs3 = call.version == lane->nfs3_.version();
    Program& program = is_nfs3 ? static_cast<Program&>(lane->nfs3_) : lane->nfs4_;
    Answer answer = co_await program.answer(call);
    lane->books_.add(
        [is_nfs3, client = call.peer, read = std::exchange(lane->context_.open.traffic.read, 0)](Side& side) {
          ++side.main->calls_;
          side.main->context_.open.traffic.read += read;
          if (is_nfs3) side.main->hear_(client);
        });
    if (answer.accepted != Accepted::no_procedure) co_return answer;
    auto work = [is_nfs3, call = std::move(call)](Side& side) mutable {
      ++side.main->passed_on_;
      return ask(is_nfs3 ? &side.main->nfs3_ : &side.main->nfs4_, std::move(call));
    };
    Result<Answer> by_main = co_await lane->all_.call<Answer>(lane->context_.env, 0, std::move(work));
    co_return by_main ? std::move(*by_main) : std::move(answer);
  }

 private:
  static Task<Result<Answer>> ask(Program* program, Call call) {
    co_return co_await program->answer(std::move(call));
  }
  static Task<Result<client::ProxySource>> source_of(FurtherReactors* main, client::FileSystem* files) {
    co_return main->hosts_.source_of(*files);
  }

  Task<Result<client::Proxy*>> proxy_of(client::FileSystem* files) {
    auto found = proxies_.find(files);
    if (found == proxies_.end()) {
      const auto work = [files](Side& side) { return source_of(side.main, files); };
      const client::ProxySource source = co_await all_.call<client::ProxySource>(context_.env, 0, work);
      found = proxies_.emplace(files, source.here(context_.env)).first;
    }
    if (found->second == nullptr || !found->second->is_lending()) co_return client::needs_main();
    co_return found->second.get();
  }

  Task<Result<meta::Exports>> exports() override { co_return client::needs_main(); }
  Task<Result<client::FileSystem*>> open(std::string) override { co_return client::needs_main(); }
  void record(const client::FileSystem& files, const client::OperationSample& sample) override {
    books_.add([files = &files, sample](Side& side) { side.main->context_.volumes.record(*files, sample); });
  }

  const std::shared_ptr<Exports::Published> exports_;
  const runtime::PerReactor<Side> all_;
  std::map<const client::FileSystem*, std::shared_ptr<client::Proxy>> proxies_;
  Context context_;
  v3::Nfs3 nfs3_;
  v4::Nfs4 nfs4_;
  runtime::BatchedPosts<Side> books_;
};

FurtherReactors::FurtherReactors(Context& context, std::string secret, Program& nfs3, v4::Nfs4& nfs4,
                                 Hear hear)
    : context_(context), nfs3_(nfs3), nfs4_(nfs4), hear_(std::move(hear)), hosts_(context.env) {
  if (runtime::reactors_of(context.env).count() < 3) return;
  using All = runtime::PerReactor<Side>;
  const auto make = [secret = std::move(secret), exports = context.exports.published(),
                     sessions = nfs4.server().clients.shared_sessions()](
                        runtime::Env& its, const All& all) -> std::shared_ptr<Side> {
    return std::make_shared<Lane>(its, secret, exports, sessions, all);
  };
  all_ = All::create(context.env, &side_, make);
}

FurtherReactors::~FurtherReactors() {
  if (all_) all_.close();
}

FurtherProgram FurtherReactors::program() const {
  if (!all_) return nullptr;
  return [all = all_](runtime::Env& env, Call call) -> std::optional<Task<Answer>> {
    std::shared_ptr<Lane> lane = std::static_pointer_cast<Lane>(all.here(env));
    if (lane == nullptr || !lane->suits(call)) return std::nullopt;
    return Lane::answer(std::move(lane), std::move(call));
  };
}

client::ProxyStats FurtherReactors::stats() const {
  client::ProxyStats sum = hosts_.stats();
  sum.main_calls += passed_on_;
  return sum;
}

Task<void> FurtherReactors::stop() {
  if (all_) all_.close();
  return hosts_.stop();
}

}  // namespace claudefs::access::nfs::detail

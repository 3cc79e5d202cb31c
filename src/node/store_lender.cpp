#include "node/store_lender.h"

namespace claudefs::node {

class StoreLender::Borrowed final : public objects::ObjectStore {
 public:
  Borrowed(StoreLender& lender, runtime::Env& env, std::weak_ptr<ObjectStore> store)
      : lender_(lender), executor_(env.executor()), store_(std::move(store)) {}

  runtime::Task<Result<void>> put(std::string name, std::vector<Buffer> content) override {
    return call<void>([name = std::move(name), content = std::move(content)](ObjectStore& store) {
      return store.put(name, content);
    });
  }
  runtime::Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) override {
    return call<Buffer>([name = std::move(name), offset, length](ObjectStore& store) {
      return store.get(name, offset, length);
    });
  }
  runtime::Task<Result<void>> remove(std::string name) override {
    return call<void>([name = std::move(name)](ObjectStore& store) { return store.remove(name); });
  }

 private:
  template <class T>
  struct Request {
    std::function<runtime::Task<Result<T>>(ObjectStore&)> make;
    std::weak_ptr<ObjectStore> store;
    runtime::Executor* caller;
    std::weak_ptr<runtime::Promised<Result<T>>> reply;
  };

  template <class T>
  runtime::Task<Result<T>> call(decltype(Request<T>::make) make) {
    const auto reply = std::make_shared<runtime::Promised<Result<T>>>(executor_);
    Request<T> request{std::move(make), store_, &executor_, reply};
    lender_.scope_.executor().post_remote([lender = &lender_, request = std::move(request)] {
      if (!request.reply.expired()) lender->scope_.spawn(serve(lender, request));
    });
    co_return co_await reply->wait().result();
  }

  template <class T>
  static runtime::Task<void> serve(StoreLender* lender, Request<T> request) {
    const std::shared_ptr<ObjectStore> store = request.store.lock();
    Result<T> result = fail(Errc::unavailable, "the settings of the object store have changed");
    if (store != nullptr && store == lender->current_()) result = co_await request.make(*store);
    request.caller->post_remote([reply = request.reply, result = std::move(result)] {
      if (const auto waiting = reply.lock()) waiting->set(result);
    });
  }

  StoreLender& lender_;
  runtime::Executor& executor_;
  const std::weak_ptr<ObjectStore> store_;
};

std::shared_ptr<objects::ObjectStore> StoreLender::lend(runtime::Env& env,
                                                        std::weak_ptr<objects::ObjectStore> store) {
  return std::make_shared<Borrowed>(*this, env, std::move(store));
}

}  // namespace claudefs::node

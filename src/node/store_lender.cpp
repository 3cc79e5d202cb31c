#include "node/store_lender.h"

namespace claudefs::node {

class StoreLender::Borrowed final : public objects::ObjectStore {
 public:
  Borrowed(runtime::PerReactor<StoreLender> lender, runtime::Env& env, std::weak_ptr<ObjectStore> store)
      : lender_(std::move(lender)), env_(env), store_(std::move(store)) {}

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
  using Request = std::function<runtime::Task<Result<T>>(ObjectStore&)>;

  template <class T>
  runtime::Task<Result<T>> call(Request<T> request) {
    return lender_.call<T>(env_, 0, [store = store_, request = std::move(request)](StoreLender& lender) {
      return serve<T>(store.lock(), lender.current_(), request);
    });
  }

  template <class T>
  static runtime::Task<Result<T>> serve(std::shared_ptr<ObjectStore> lent,
                                        std::shared_ptr<ObjectStore> current, Request<T> request) {
    if (lent == nullptr || lent != current)
      co_return fail(Errc::unavailable, "the settings of the object store have changed");
    co_return co_await request(*lent).result();
  }

  const runtime::PerReactor<StoreLender> lender_;
  runtime::Env& env_;
  const std::weak_ptr<ObjectStore> store_;
};

StoreLender::StoreLender(runtime::Env& env, data::ObjectStoreNow current)
    : current_(std::move(current)),
      reactors_(runtime::PerReactor<StoreLender>::create(
          env, this, [](runtime::Env&, const runtime::PerReactor<StoreLender>&) { return nullptr; })) {}

StoreLender::~StoreLender() { reactors_.close(); }

std::shared_ptr<objects::ObjectStore> StoreLender::lend(runtime::Env& env,
                                                        std::weak_ptr<objects::ObjectStore> store) {
  return std::make_shared<Borrowed>(reactors_, env, std::move(store));
}

}  // namespace claudefs::node

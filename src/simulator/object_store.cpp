#include "simulator/object_store.h"

#include <algorithm>

#include <fmt/format.h>

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {
constexpr runtime::Duration kTriesFor = 1min;   // like S3Options::try_for
constexpr runtime::Duration kSilentFor = 10s;   // until one request fails
constexpr runtime::Duration kLatestPut = 2min;  // a PUT may arrive so long after its sender gave it up
constexpr runtime::Duration kLostWithin = 5min;

Buffer content_of(const std::vector<Buffer>& pieces) {
  std::string out;
  for (const Buffer& piece : pieces) out += piece.text();
  return Buffer::adopt(std::move(out));
}
}  // namespace

std::string StoreFaults::to_string() const {
  std::string out;
  const auto add = [&out](u32 rate, std::string_view name) {
    if (rate != 0) out += fmt::format("{}{} {}", out.empty() ? "" : ", ", name, rate);
  };
  add(slow, "slow");
  add(error, "errors");
  add(error_but_done, "errors though done");
  add(bad_answer, "bad answers");
  add(loses, "lost objects");
  return out.empty() ? "reliable" : out;
}

class SimulatedStore::Access final : public objects::ObjectStore {
 public:
  Access(SimulatedStore& store, sim::Node& machine, runtime::Duration tries_for)
      : store_(store), machine_(machine), tries_for_(tries_for) {}

  runtime::Task<Result<void>> put(std::string name, std::vector<Buffer> content) override {
    const Buffer all = content_of(content);
    co_await reach("PUT", name, all.size());
    if (store_.strikes(store_.faults_.error_but_done, "store: error, but done")) {
      const runtime::Duration late =
          store_.random_.coin() ? 0s : store_.random_.between_times(0s, kLatestPut);
      store_.world_.after(late, [&store = store_, name, all] {
        ++store.late_puts_;
        store.apply_put(name, all);
      });
      co_await give_up();
      co_return no_answer("PUT", name);
    }
    store_.apply_put(name, all);
    co_await answer();
    co_return Result<void>();
  }

  runtime::Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) override {
    co_await reach("GET", name, 0);
    const auto found = store_.objects_.find(name);
    if (found == store_.objects_.end())
      co_return fail(Errc::not_found, fmt::format("GET {}: there is no such object", name));
    const Buffer& object = found->second;
    if (length != 0 && offset >= object.size())
      co_return fail(Errc::out_of_range, fmt::format("GET {}: the object is shorter", name));
    const u64 from = std::min<u64>(offset, object.size());
    Buffer content = object.slice(from, std::min<u64>(length, object.size() - from));
    if (!content.empty() && store_.strikes(store_.faults_.bad_answer, "store: bad answer"))
      content = store_.spoil(name, from, std::move(content));
    co_await machine_.executor().sleep(store_.time_for(content.size()));
    co_return content;
  }

  runtime::Task<Result<void>> remove(std::string name) override {
    co_await reach("DELETE", name, 0);
    store_.objects_.erase(name);
    if (store_.strikes(store_.faults_.error_but_done, "store: error, but done")) {
      co_await give_up();
      co_return no_answer("DELETE", name);
    }
    co_await answer();
    co_return Result<void>();
  }
  Result<objects::SignedGet> sign_get(std::string name, u64 offset, u64) override {
    return objects::SignedGet{std::move(name), {{"offset", std::to_string(offset)}}, {}};
  }

 private:
  // Until the store has the whole request and is going to do it.
  runtime::Task<Result<void>> reach(const char* method, std::string name, u64 bytes) {
    const runtime::Instant end = machine_.now() + tries_for_;
    co_await machine_.executor().sleep(store_.time_for(bytes));
    while (store_.world_.now() < store_.out_until_) {
      if (machine_.now() >= end) co_return no_answer(method, name);
      co_await machine_.executor().sleep(1s);
    }
    if (store_.world_.now() < store_.refuses_until_)
      co_return fail(Errc::access_denied,
                     fmt::format("{} {}: the store does not know this access key", method, name));
    if (store_.strikes(store_.faults_.error, "store: error")) {
      co_await give_up();
      co_return no_answer(method, name);
    }
    co_return Result<void>();
  }
  runtime::Task<void> give_up() {
    co_await machine_.executor().sleep(store_.random_.between_times(0s, tries_for_));
  }
  runtime::Task<void> answer() { co_await machine_.executor().sleep(store_.time_for(0)); }
  static std::unexpected<Error> no_answer(const char* method, const std::string& name) {
    return fail(Errc::unavailable, fmt::format("{} {}: the store answers 503", method, name));
  }

  SimulatedStore& store_;
  sim::Node& machine_;
  const runtime::Duration tries_for_;
};

class SimulatedStore::SignedAccess final : public objects::SignedGets {
 public:
  SignedAccess(SimulatedStore& store, sim::Node& machine) : access_(store, machine, kSilentFor) {}
  runtime::Task<Result<Buffer>> get(objects::SignedGet request, u64 length,
                                    runtime::OnPart on_part) override {
    const Buffer content = co_await access_.get(request.url, std::stoull(request.header.at(0).value), length);
    if (content.size() != length)
      co_return fail(Errc::unavailable, "the object store answers with too little");
    if (on_part) on_part(content.slice(0, content.size() / 2));
    co_return content;
  }

 private:
  Access access_;
};

std::shared_ptr<objects::ObjectStore> SimulatedStore::open(sim::Node& machine) {
  return std::make_shared<Access>(*this, machine, kTriesFor);
}
std::unique_ptr<objects::SignedGets> SimulatedStore::open_signed_gets(sim::Node& machine) {
  return std::make_unique<SignedAccess>(*this, machine);
}

void SimulatedStore::go_out(runtime::Duration time) {
  world_.count_fault("store: outage");
  out_until_ = std::max(out_until_, world_.now() + time);
}
void SimulatedStore::refuse_all(runtime::Duration time) {
  world_.count_fault("store: credentials refused");
  refuses_until_ = std::max(refuses_until_, world_.now() + time);
}
void SimulatedStore::heal() {
  faults_ = {};
  out_until_ = refuses_until_ = {};
}

std::string_view SimulatedStore::state() const {
  if (world_.now() < out_until_) return "out";
  if (world_.now() < refuses_until_) return "refusing";
  return "well";
}

bool SimulatedStore::strikes(u32 per_million, const char* fault) {
  if (!random_.chance(per_million)) return false;
  world_.count_fault(fault);
  return true;
}

void SimulatedStore::apply_put(const std::string& name, const Buffer& content) {
  objects_[name] = content;
  if (!strikes(faults_.loses, "store: confirmed object gone")) return;
  world_.after(random_.between_times(0s, kLostWithin), [this, name] {
    if (objects_.erase(name) != 0) lost_.insert(name);
  });
}

runtime::Duration SimulatedStore::time_for(u64 bytes) {
  const runtime::Duration time = random_.between_times(5ms, 50ms) + runtime::Duration(1s) *
                                                                        static_cast<i64>(bytes) /
                                                                        static_cast<i64>(bandwidth_);
  return strikes(faults_.slow, "store: slow answer") ? time * 100 : time;
}

Buffer SimulatedStore::spoil(const std::string& name, u64 offset, Buffer right) {
  const u64 what = random_.between(0, 2);
  if (what == 0) return right.slice(0, random_.between(0, right.size() - 1));
  const auto& [other, content] =
      *std::next(objects_.begin(), static_cast<std::ptrdiff_t>(random_.between(0, objects_.size() - 1)));
  if (what == 1 && other != name && content.size() > offset)
    return content.slice(offset, std::min<u64>(right.size(), content.size() - offset));
  Buffer wrong = Buffer::copy_of(right.span());
  const u64 at = random_.between(0, wrong.size() - 1);
  for (u64 i = at; i < std::min<u64>(wrong.size(), at + 64); ++i) wrong.data()[i] ^= std::byte{0x55};
  return wrong;
}

}  // namespace claudefs::simulator

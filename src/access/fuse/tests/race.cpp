#include "access/fuse/tests/race.h"

#include <fcntl.h>

#include <ranges>
#include <sstream>

#include "base/log.h"
#include "meta/level.h"
#include "meta/range_lease.h"

namespace claudefs::access::fuse::testing {

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr std::string_view kFirstContent = "....................";
constexpr int kMaxSteps = 1000;
}  // namespace

Race::Race(Scenario scenario, ModelMount::Options options, Delays delays)
    : scenario_(std::move(scenario)),
      schedule_(node_.executor(), std::move(delays)),
      a_(node_, cluster_, schedule_, "a", {options.version, options.page_cache, restarts_}),
      b_(node_, cluster_, schedule_, "b", options),
      expected_(std::string(kFirstContent)) {
  cluster_.router.delay = {};
  log::set_sink([this](log::Level, std::string_view line) { schedule_.note(std::string(line)); });
}

Race::~Race() {
  log::set_sink([](log::Level, std::string_view line) { fmt::print(stderr, "{}\n", line); });
}

bool Race::has_call(std::string_view verb) const {
  const auto has_it = [verb](const std::string& script) { return script.contains(verb); };
  return std::ranges::any_of(scenario_.prologue, has_it) || std::ranges::any_of(scenario_.racing, has_it);
}

Result<void> Race::run() {
  start(create_file());
  TRY(finish());
  for (const std::string& script : scenario_.prologue) {
    start(run_script(script));
    TRY(finish());
  }
  schedule_.note("--- the race begins");
  schedule_.is_choosing = true;
  for (const std::string& script : scenario_.racing | std::views::reverse) start(run_script(script));
  TRY(finish());
  schedule_.note("--- the race has ended");
  schedule_.is_choosing = false;
  for (const std::string& script : scenario_.epilogue) {
    start(run_script(script));
    TRY(finish());
  }
  start(check_end());
  return finish();
}

Task<void> Race::keep_failure(Task<Result<void>> work) {
  Result<void> done = co_await std::move(work);
  if (outcome_) outcome_ = std::move(done);
}

// Without a new process, no call needs a timeout to end.
Result<void> Race::finish() {
  const auto has_waiters = [this] { return schedule_.has_waiters(); };
  const auto delays_recall = [this] { return !restarts_ && (a_.delays_recall() || b_.delays_recall()); };
  for (int steps = 0; outcome_; ++steps) {
    if (steps == kMaxSteps) return fail(Errc::timed_out, "livelock");
    world_.run_for(200us);  // until all have stopped
    if (!world_.run_until(std::not_fn(delays_recall), 100ms))
      return fail(Errc::timed_out, "a recall waits for the kernel");
    if (!has_waiters() && running_.running() == 0) break;
    if (!world_.run_until([&] { return has_waiters() || running_.running() == 0; }, restarts_ ? 2min : 4s))
      return fail(Errc::timed_out, "deadlock");
    if (has_waiters()) schedule_.step();
  }
  return outcome_;
}

// Afterwards it is old enough for readers to cache it.
Task<Result<void>> Race::create_file() {
  const Buffer level = wire::encode(meta::SetLevel{meta::kRangeLeaseLevel});
  (void)co_await cluster_.router.call_raw({}, meta::SetLevel::kKind, {}, level);
  co_await a_.start();
  co_await b_.start();
  client::FileSystem& files = b_.files();
  const client::NewNode node{
      .parent = meta::kRootInode, .name = std::string(LinuxModel::kFileName), .mode = 0666};
  const client::Opened made = co_await files.create_file(node, {.write = true});
  inode_ = made.inode.id;
  co_await files.write(made.handle, 0, Buffer::copy_of(kFirstContent));
  co_await files.release(made.handle);
  (void)co_await files.set_attributes(inode_, {.modified = meta::Time{1, 0}});
  co_return co_await files.sync_all().result();
}

Task<Result<void>> Race::run_script(std::string script) {
  std::istringstream words(script);
  std::string who;
  words >> who;
  Thread& thread = threads_[who];
  if (thread.id == 0) thread = {who[0] == 'a' ? &a_ : &b_, static_cast<u32>(threads_.size())};
  for (std::string word; words >> word;) {
    co_await schedule_.turn(fmt::format("{} (thread {}) calls {}", who, thread.id, word));
    const std::size_t at = word.find('@');
    const u64 number = at == std::string::npos ? 0 : std::stoull(word.substr(at + 1));
    const Result<void> done = co_await call(&thread, word.substr(0, at), number).result();
    if (!done) co_return fail(done.error().code, fmt::format("{} {}: {}", who, word, done.error().text));
  }
  co_return Result<void>();
}

Task<Result<void>> Race::call(Thread* thread, std::string verb, u64 number) {
  static const std::map<std::string, u32> kOpens{{"open-ro", O_RDONLY},
                                                 {"open-wo", O_WRONLY},
                                                 {"open-rw", O_RDWR},
                                                 {"open-append", O_WRONLY | O_APPEND},
                                                 {"open-rw-append", O_RDWR | O_APPEND}};
  LinuxModel& kernel = thread->mount->kernel();
  if (const auto open = kOpens.find(verb); open != kOpens.end()) {
    thread->view = expected_.published();
    thread->file = co_await kernel.open(thread->id, open->second);
  } else if (verb == "map") {
    co_await kernel.map(*thread->file);
    thread->is_mapped = true;
  } else if (verb == "writeback") {
    co_await kernel.start_writeback();
  } else if (verb == "fsync" || verb == "close") {
    co_await sync(thread, verb == "close");
  } else if (verb == "chmod") {  // past its mount's kernel
    (void)co_await thread->mount->files().set_attributes(inode_, {.mode = 0600});
  } else if (verb == "hand-over") {
    co_await thread->mount->hand_over();
  } else if (verb == "crash") {
    co_await thread->mount->crash();
  } else if (verb == "lock" || verb == "fstat" || verb == "read" || verb == "read-async" || verb == "load") {
    co_await look(thread, verb);
  } else {
    co_await change(thread, verb, number);
  }
  co_return Result<void>();
}

Task<Result<void>> Race::look(Thread* thread, std::string verb) {
  LinuxModel& kernel = thread->mount->kernel();
  const LinuxModel::File file = *thread->file;
  if (verb != "load" && verb != "read-async")
    thread->view = expected_.joined(thread->view, expected_.published());
  if (verb == "lock") co_return co_await kernel.lock(file).result();
  if (verb == "fstat") {
    thread->size = co_await kernel.fstat(file);
    co_return expected_.check_size(thread->view, thread->size);
  }
  // Linux compares only the offset of an asynchronous read with its size.
  const u64 offset = verb == "read-async" ? std::max<u64>(expected_.least_size(thread->view), 1) - 1 : 0;
  auto step = verb == "read"   ? kernel.read(file)
              : verb == "load" ? kernel.load(file)
                               : kernel.read_async(file, offset);
  const std::string got = co_await std::move(step);
  co_await expected_.check_bytes(thread->view, offset, got, verb == "load");
  co_return expected_.check_size(thread->view, offset + got.size());
}

Task<Result<void>> Race::change(Thread* thread, std::string verb, u64 number) {
  LinuxModel& kernel = thread->mount->kernel();
  const LinuxModel::File file = *thread->file;
  std::string data(verb == "write-page" ? LinuxModel::kPage : 1, ++last_value_);
  if (verb == "zero-last") std::tie(verb, number, data[0]) = std::tuple("store", thread->size - 1, '\0');
  ExpectedFile::View made;
  if (verb == "store") {
    made = expected_.begin_write(number, data);
    co_await kernel.store(file, number, data[0]);
    thread->stores = expected_.joined(thread->stores, made);
  } else if (verb == "write" || verb == "write-page" || verb == "append") {
    made = expected_.begin_write(verb == "append" ? expected_.size() : number, data);
    co_await kernel.write(file, number, data);
  } else if (verb == "truncate") {
    made = expected_.begin_truncation(number);
    co_await kernel.truncate(file, number);
  } else if (verb == "allocate") {
    made = expected_.begin_extension(number);
    co_await kernel.allocate(file, number);
  } else {
    CFS_CHECK(verb == "fail-write" || verb == "fail-before-write");
    if (co_await kernel.write_async(file, meta::kFileSizeMax, verb == "fail-write" ? data : "").result())
      co_return fail(Errc::io_error, "it has succeeded");
  }
  if (verb != "store") expected_.publish(made);
  thread->view = expected_.joined(thread->view, made);
  co_return Result<void>();
}

// A crash may cost the stores that were not synced, but then the program gets an error, and must open the
// file again.
Task<Result<void>> Race::sync(Thread* thread, bool closes) {
  LinuxModel& kernel = thread->mount->kernel();
  const ExpectedFile::View stores = std::exchange(thread->stores, {});
  auto step = closes ? kernel.close(*thread->file) : kernel.fsync(*thread->file);
  Result<void> done = co_await std::move(step).result();
  if (closes) thread->file.reset();
  thread->is_mapped &= !closes;
  if (done) expected_.publish(stores);
  if (done || !has_crash_ || thread->mount != &a_) co_return done;
  if (!closes) (void)co_await kernel.close(*std::exchange(thread->file, std::nullopt)).result();
  co_return Result<void>();
}

Task<Result<void>> Race::check_end() {
  for (auto& [who, thread] : threads_)
    if (thread.file) co_await run_script(who + " fsync");
  std::erase_if(threads_, [](const auto& each) { return !each.second.file; });
  co_await node_.executor().sleep(20ms);
  for (auto& [who, thread] : threads_) {
    if (!thread.is_mapped) continue;
    schedule_.note(who + " loads without a call");
    co_await expected_.check_bytes(expected_.published(), 0,
                                   co_await thread.mount->kernel().load(*thread.file));
  }
  for (auto& [who, thread] : threads_)
    if ((thread.file->flags & O_ACCMODE) != O_WRONLY)
      co_await run_script(who + (thread.is_mapped ? " lock load read-async read" : " lock read-async read"));
  schedule_.note("the file is read past the kernels");
  const client::Opened opened = co_await b_.files().open(inode_, {});
  const Buffer content = Buffer::join((co_await b_.files().read(opened.handle, 0, 1024)).pieces);
  co_await expected_.check_bytes(expected_.published(), 0, std::string(content.text()));
  co_await expected_.check_size(expected_.published(), content.size());
  if (content.size() > expected_.size()) co_return fail(Errc::stale, "the file is too long");
  co_return Result<void>();
}

}  // namespace claudefs::access::fuse::testing

#include "runtime/detail/fuse_queues.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sched.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>

#include <fmt/format.h>

#include "base/log.h"
#include "runtime/cpus.h"

namespace claudefs::runtime::detail {
namespace {

// How many empty entries a queue gets. Each costs about 2 KiB, also in the kernel.
unsigned empty_wanted(std::size_t queues) {
  return static_cast<unsigned>(std::clamp<std::size_t>(1024 / queues, 8, 32));
}
constexpr Duration kLookAgainAfter = std::chrono::milliseconds(10);
constexpr Duration kLookAgainAtLeast = std::chrono::seconds(1);
constexpr Duration kRequestComesWithin = std::chrono::milliseconds(1);
constexpr int kTimesToWait = 20;
constexpr Duration kGiveBackEvery = std::chrono::seconds(2);
// An entry keeps this much, because most answers need it.
constexpr std::size_t kKept = 64 << 10;
constexpr std::size_t kFilesTried = 16;
constexpr u32 kNotifyReply = FUSE_NOTIFY_REPLY;
// Numbers of requests that the kernel makes are far smaller.
constexpr u64 kOwnRequest = u64{1} << 62;

// The kernel has a queue for each CPU that may ever be there. Returns 0 if nobody knows how many.
unsigned possible_cpus() {
  std::ifstream in("/sys/devices/system/cpu/possible");
  unsigned count = 0;
  for (std::string range; std::getline(in, range, ',');) {
    unsigned first = 0, last = 0;
    const int fields = std::sscanf(range.c_str(), "%u-%u", &first, &last);
    if (fields < 1) return 0;
    count += fields == 2 ? last - first + 1 : 1;
  }
  return count;
}

// A reactor that is left without a queue adds its entries to that of another.
std::vector<u16> queues_of(const FuseQueues::Share& share, unsigned cpus) {
  std::vector<u16> numbers;
  for (unsigned cpu = 0; cpu < cpus; ++cpu)
    if (share.count == 0 ||
        std::ranges::count(share.reactors, cpu_plan().reactor_for_cpu(cpu, 1, share.count)) != 0)
      numbers.push_back(static_cast<u16>(cpu));
  if (numbers.empty()) numbers.push_back(static_cast<u16>(share.reactors.front() % cpus));
  return numbers;
}

bool ask_for_no_bytes(int device, u64 file, u64 request) {
  const struct {
    fuse_out_header header;
    fuse_notify_retrieve_out body;
  } notice{{sizeof notice, FUSE_NOTIFY_RETRIEVE, 0}, {request, file, 0, 0, 0}};
  return ::write(device, &notice, sizeof notice) == static_cast<ssize_t>(sizeof notice);
}

// When this process dies, Linux first waits for its notices, and closes the ring only then. Requests would
// still go into the entries meanwhile, where not even an abort ends them, and a notice may wait for one of
// them. Then only a reboot helps. But Linux cancels all entries first if an operation on another ring is
// under way. So this keeps one under way that never ends.
Task<void> cancel_entries_at_death(UringLoop* loop, Descriptor idle_ring) {
  (void)co_await loop->submit(
      [&](io_uring_sqe* sqe) { io_uring_prep_poll_add(sqe, idle_ring.get(), POLLIN); });
}

}  // namespace

FuseQueues::Room::Room(std::size_t bytes) : bytes_(bytes) {
  void* at =
      ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (at == MAP_FAILED) return;
  data_ = static_cast<std::byte*>(at);
  // One short answer would otherwise take a huge page.
  (void)::madvise(at, bytes, MADV_NOHUGEPAGE);
}
FuseQueues::Room::~Room() {
  if (data_ != nullptr) ::munmap(data_, bytes_);
}
void FuseQueues::Room::forget(std::size_t from, std::size_t to) const {
  if (from < to) (void)::madvise(data_ + from, to - from, MADV_DONTNEED);
}

Result<FuseQueues::Shared> FuseQueues::prepare(UringLoop& loop, OffloadPool& pool, int device,
                                               std::size_t bytes_max, const Share& share) {
  if (!loop.takes_device_commands())
    return fail(Errc::unsupported, "this process has no io_uring that takes device commands");
  const unsigned cpus = possible_cpus();
  if (cpus == 0)
    return fail(Errc::unsupported,
                "/sys/devices/system/cpu/possible does not say how many CPUs there may be");
  Descriptor own(::fcntl(device, F_DUPFD_CLOEXEC, 0));
  if (!own) return fail_errno(errno, "duplicate the descriptor of /dev/fuse");
  io_uring_params no_wishes{};
  Descriptor idle_ring(io_uring_setup(1, &no_wishes));
  if (!idle_ring) return fail(Errc::unsupported, "Linux refuses a second io_uring: raise the memlock limit");
  loop.device_tasks().spawn(cancel_entries_at_death(&loop, std::move(idle_ring)));
  // The kernel counts in its own pages, which may be larger than 4 KiB.
  const std::size_t page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  bytes_max = std::max<std::size_t>((bytes_max + page - 1) / page * page, FUSE_MIN_READ_BUFFER);
  Shared out(new FuseQueues(loop, pool, std::move(own), bytes_max));
  const std::vector<u16> numbers = queues_of(share, cpus);
  out->queues_.resize(numbers.size());
  out->empty_wanted_ = empty_wanted(cpus);
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    out->queues_[i].number = numbers[i];
    for (unsigned k = 0; k < out->empty_wanted_; ++k) TRY(out->add_entry(out->queues_[i]));
  }
  return out;
}

Result<void> FuseQueues::add_entry(Queue& queue) {
  auto entry = std::make_unique<Entry>(queue, bytes_max_);
  if (entry->rest.data() == nullptr)
    return fail(Errc::unsupported, "there is no address space left for the queues of io_uring");
  entry->parts[0] = {&entry->head, sizeof entry->head};
  entry->parts[1] = {entry->rest.data(), bytes_max_};
  entries_.push_back(std::move(entry));
  return {};
}

Task<Result<void>> FuseQueues::open(Shared self, std::function<void(Buffer)> take) {
  self->take_ = std::move(take);
  const std::size_t first = self->entries_.size();
  for (std::size_t i = 0; i < first; ++i) self->start_entry(self, *self->entries_[i]);
  // The kernel says at once that it refuses an entry, and nothing about one that it takes.
  self->submit_answers();
  co_await self->loop_.yield();
  const bool complete = std::ranges::all_of(self->queues_, [](const Queue& q) { return q.entries != 0; });
  if (complete) co_return Result<void>();
  self->close();
  co_return fail(Errc::unsupported,
                 fmt::format("the kernel refuses the queues: {}", std::strerror(self->refused_)));
}

void FuseQueues::start_entry(const Shared& self, Entry& entry) {
  ++entry.queue.entries;
  loop_.device_tasks().spawn(serve(self, entry));
}

void FuseQueues::submit(Entry& entry, FuseCommand command) {
  loop_.start(entry, [&](io_uring_sqe* sqe) {
    sqe->opcode = IORING_OP_URING_CMD;
    sqe->fd = device_.get();
    sqe->cmd_op = static_cast<u32>(command);
    if (command == FuseCommand::add_entry) {
      sqe->addr = reinterpret_cast<u64>(entry.parts);
      sqe->len = 2;
    }
    const FuseCommandBody body{0, entry.head.request, entry.queue.number, {}};
    std::memcpy(sqe->cmd, &body, sizeof body);
  });
  ++entry.queue.empty;
  unsubmitted_ = true;
}

void FuseQueues::submit_answers() {
  if (std::exchange(unsubmitted_, false)) loop_.submit_now();
}

namespace {
// Waits for a command that is under way already.
struct FuseEntryFilled {
  DeviceCommand& command;
  bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<> h) const { command.node.handle = h; }
  int await_resume() const noexcept { return command.result; }
};
}  // namespace

Task<void> FuseQueues::serve(Shared self, Entry& entry) {
  self->submit(entry, FuseCommand::add_entry);
  for (;;) {
    const int result = co_await FuseEntryFilled{entry};
    --entry.queue.empty;
    if (result != 0) {
      --entry.queue.entries;
      self->refused_ = -result;
      co_return;
    }
    if (self->closed_) co_return;
    ++entry.queue.requests;
    self->take_request(entry);
    if (entry.queue.empty < self->empty_wanted_ / 2) self->refill(self, entry.queue);
    if (entry.touched > kKept && !std::exchange(self->giving_back_, true))
      self->loop_.device_tasks().spawn(give_back(self));
  }
}

void FuseQueues::take_request(Entry& entry) {
  const FuseEntryHead& head = entry.head;
  fuse_in_header in{};
  std::memcpy(&in, head.header, sizeof in);
  const std::size_t rest = std::min<std::size_t>(head.rest_bytes, bytes_max_);
  // If that is not the length which the header names, the session refuses the packet.
  const std::size_t fixed =
      std::min(in.len - std::min<std::size_t>(in.len, sizeof in + rest), sizeof head.fixed);
  entry.touched = std::max(entry.touched, rest);
  entry.used = true;
  entry.taken = head.request;
  unanswered_[in.unique] = &entry;
  if (in.opcode == kNotifyReply) {
    entry.queue.requests_at_own = entry.queue.requests;
    fuse_out_header out{sizeof out, 0, in.unique};
    const std::vector<Buffer> empty{
        Buffer::copy_of(ByteSpan(reinterpret_cast<const std::byte*>(&out), sizeof out))};
    answer(in.unique, empty);
    return;
  }
  Buffer packet = Buffer::allocate(sizeof in + fixed + rest);
  std::memcpy(packet.data(), &in, sizeof in);
  std::memcpy(packet.data() + sizeof in, head.fixed, fixed);
  if (rest != 0) std::memcpy(packet.data() + sizeof in + fixed, entry.rest.data(), rest);
  take_(std::move(packet));
}

bool FuseQueues::answer(u64 request, const std::vector<Buffer>& pieces) {
  const auto found = unanswered_.find(request);
  if (found == unanswered_.end()) return false;
  Entry& entry = *found->second;
  unanswered_.erase(found);
  if (closed_) return true;
  CFS_CHECK(!pieces.empty() && pieces[0].size() == sizeof(fuse_out_header));
  std::memcpy(entry.head.header, pieces[0].data(), sizeof(fuse_out_header));
  std::size_t at = 0;
  for (std::size_t i = 1; i < pieces.size(); ++i) {
    CFS_CHECK(pieces[i].size() <= bytes_max_ - at);  // Linux never asks for more
    std::memcpy(entry.rest.data() + at, pieces[i].data(), pieces[i].size());
    at += pieces[i].size();
  }
  entry.head.rest_bytes = static_cast<u32>(at);
  entry.touched = std::max(entry.touched, at);
  ++entry.queue.answers;
  submit(entry, FuseCommand::answer_and_fetch);
  return true;
}

void FuseQueues::refill(const Shared& self, Queue& queue) {
  while (queue.empty < empty_wanted_ && add_entry(queue)) start_entry(self, *entries_.back());
  // The kernel may have run out of entries before it got these.
  if (!std::exchange(queue.watched, true)) loop_.device_tasks().spawn(find_left_behind(self, queue));
}

// Requests that found no empty entry do not move into entries that are added later. The kernel looks for them
// when it gets an answer in that queue. There may be none for long, if all that were taken wait for a lock.
// So when a queue ran out of entries and then has no answers, this causes one more request. Its answer
// fetches one that was left behind.
Task<void> FuseQueues::find_left_behind(Shared self, Queue& queue) {
  Duration pause = kLookAgainAfter;
  while (!self->closed_) {
    const u64 answers = queue.answers;
    co_await self->loop_.sleep(pause);
    if (queue.answers != answers) {
      pause = kLookAgainAfter;
      continue;
    }
    if (self->closed_ || queue.empty == queue.entries) break;
    queue.requests_at_own = 0;
    co_await self->ask_for_a_request(queue.number);
    for (int i = 0; i < kTimesToWait && queue.requests_at_own == 0; ++i)
      co_await self->loop_.sleep(kRequestComesWithin);
    self->submit_answers();
    co_await self->loop_.yield();
    if (queue.requests_at_own == queue.requests) break;  // no other came with its answer
    pause = queue.requests_at_own == 0 ? std::min(2 * pause, kLookAgainAtLeast) : Duration(0);
  }
  queue.watched = false;
}

// Asks the kernel for no bytes of a file that it has in memory. It gives them in a request of its own, in the
// queue of the CPU on which it was asked. Some kernels do so for regular files only; of what waits requests
// may be about, those are the ones that can wait for ever.
Task<void> FuseQueues::ask_for_a_request(u16 queue) {
  std::vector<u64> files;
  for (const auto& [request, entry] : unanswered_) {
    fuse_in_header in{};
    std::memcpy(&in, entry->head.header, sizeof in);
    if (std::ranges::find(files, in.nodeid) == files.end()) files.push_back(in.nodeid);
    if (files.size() == kFilesTried) break;
  }
  const int device = device_.get();
  co_await pool_.run([&files, device, queue] {
    cpu_set_t usual, one;
    CPU_ZERO(&one);
    if (queue >= CPU_SETSIZE || ::sched_getaffinity(0, sizeof usual, &usual) != 0) return;
    CPU_SET(queue, &one);
    if (::sched_setaffinity(0, sizeof one, &one) != 0) return;  // a CPU that is off, or not for this process
    for (const u64 file : files)
      if (ask_for_no_bytes(device, file, kOwnRequest + 2 * u64{queue})) break;
    (void)::sched_setaffinity(0, sizeof usual, &usual);
  });
}

// The kernel writes to an entry only while this thread is in io_uring_enter, and then also the request's
// number. So an entry with the old number holds nothing that is needed, once its answer has gone.
Task<void> FuseQueues::give_back(Shared self) {
  for (bool some_left = true; some_left && !self->closed_;) {
    co_await self->loop_.sleep(kGiveBackEvery);
    some_left = false;
    for (const std::unique_ptr<Entry>& entry : self->entries_) {
      if (entry->touched <= kKept) continue;
      const bool is_empty = entry->in_flight() && entry->head.request == entry->taken;
      if (is_empty && !std::exchange(entry->used, false))
        entry->rest.forget(kKept, std::exchange(entry->touched, 0));
      else
        some_left = true;
    }
  }
  self->giving_back_ = false;
}

}  // namespace claudefs::runtime::detail

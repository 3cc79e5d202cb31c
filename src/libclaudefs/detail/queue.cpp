// Batches of asynchronous requests. A batch costs at most one wake-up of each reactor.
#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <condition_variable>

#include "libclaudefs/detail/client.h"

struct claudefs_queue {
  std::shared_ptr<claudefs::libclaudefs::Client> client;
  std::size_t depth = 0;
  std::mutex lock;
  std::condition_variable progress;
  std::size_t running = 0;
  std::deque<claudefs_completion> completed;
  std::size_t wake_at = SIZE_MAX;  // the fewest completions that a thread waits for
  int event = -1;                  // created on demand
};

namespace claudefs::libclaudefs {
namespace {

void complete(claudefs_queue& queue, claudefs_completion completion) {
  const std::lock_guard lock(queue.lock);
  queue.completed.push_back(completion);
  if (queue.event >= 0 && queue.completed.size() == 1) (void)::eventfd_write(queue.event, 1);
  if (--queue.running != 0 && queue.completed.size() < queue.wake_at) return;
  queue.wake_at = SIZE_MAX;
  queue.progress.notify_all();
}

Task<Outcome> perform(Lane& lane, OpenFile& open, const claudefs_request& request) {
  const MutableByteSpan buffer(static_cast<std::byte*>(request.buffer), request.length);
  if (request.opcode == CLAUDEFS_READ)
    return lane.measured(OperationClass::read, read_into(lane, open, buffer, request.offset));
  if (request.opcode == CLAUDEFS_WRITE)
    return lane.measured(OperationClass::write, write_from(lane, open, buffer, request.offset));
  return lane.measured(OperationClass::sync, as_status(open.file->sync()));
}

// The file is in use from the submission, so a later close waits even if another reactor serves it.
struct Submitted {
  claudefs_request request;
  FileTable::Use open;
};

Task<void> run_request(Lane& lane, claudefs_queue* queue, Submitted each) {
  Outcome outcome = -EBADF;
  if (each.open != nullptr) outcome = co_await perform(lane, *each.open, each.request);
  each.open = nullptr;
  complete(*queue, {each.request.user_data, value_of(outcome)});
}

std::function<void(Lane&)> starter_of(Session& session, claudefs_queue* queue,
                                      std::span<const claudefs_request> requests) {
  std::vector<Submitted> batch;
  for (const claudefs_request& request : requests) {
    Needs needs = Needs::file;
    if (request.opcode != CLAUDEFS_FSYNC)
      needs = request.opcode == CLAUDEFS_READ ? Needs::reading : Needs::writing;
    batch.push_back({request, session.files.use(request.file, needs)});
  }
  return [queue, batch = std::move(batch)](Lane& lane) mutable {
    for (Submitted& each : batch) lane.calls.spawn(run_request(lane, queue, std::move(each)));
  };
}

// Only reads are spread, in runs of neighbours. Writes that arrive in order make longer extents.
void start_batch(Session& session, claudefs_queue* queue, std::span<const claudefs_request> requests) {
  constexpr std::size_t kMinRun = 4;
  const auto is_read = [](const claudefs_request& request) { return request.opcode == CLAUDEFS_READ; };
  const std::size_t lanes = std::ranges::all_of(requests, is_read) ? session.further_lanes() : 0;
  if (lanes == 0) return queue->client->post_within(starter_of(session, queue, requests));
  const std::size_t run = std::max(kMinRun, (requests.size() + lanes - 1) / lanes);
  for (std::size_t from = 0; from < requests.size(); from += run)
    session.post_to_further_lane(
        queue->client->next_turn(),
        starter_of(session, queue, requests.subspan(from, std::min(run, requests.size() - from))));
}

bool is_valid(const claudefs_request& request) {
  return request.opcode >= CLAUDEFS_READ && request.opcode <= CLAUDEFS_FSYNC && request.flags == 0 &&
         (request.buffer != nullptr || request.length == 0);
}

int check_queue(const claudefs_queue* queue) {
  if (queue == nullptr) return invalid("the queue is NULL");
  return queue->client->is_inherited() ? report(ENOTCONN, "the queue belongs to the parent process") : 0;
}

}  // namespace

extern "C" {

int claudefs_queue_create(claudefs_client* client, uint32_t depth, claudefs_queue** queue) {
  if (client == nullptr || queue == nullptr) return invalid("an argument is NULL");
  if (depth == 0 || depth > CLAUDEFS_QUEUE_DEPTH_MAX) return invalid("the depth is from 1 to 65536");
  *queue = new claudefs_queue{client->client, depth};
  return 0;
}

void claudefs_queue_destroy(claudefs_queue* queue) {
  if (queue == nullptr || queue->client->is_inherited()) return;
  {
    std::unique_lock lock(queue->lock);
    queue->progress.wait(lock, [queue] { return queue->running == 0; });
  }
  if (queue->event >= 0) ::close(queue->event);
  delete queue;
}

int claudefs_submit(claudefs_queue* queue, const claudefs_request* requests, size_t count) {
  if (const int refused = check_queue(queue)) return refused;
  if (count > queue->depth) return invalid("the batch is larger than the queue's depth");
  if (count != 0 && (requests == nullptr || !std::all_of(requests, requests + count, is_valid)))
    return invalid("a request has an unknown opcode, unknown flags or no buffer");
  const std::lock_guard lock(queue->lock);
  if (queue->running + queue->completed.size() + count > queue->depth)
    return report(EAGAIN, "the queue is full; reap completions first");
  const int refused =
      queue->client->with_session([&](Session& session) { start_batch(session, queue, {requests, count}); });
  if (refused == 0) queue->running += count;
  return refused;
}

int64_t claudefs_reap(claudefs_queue* queue, claudefs_completion* completions, size_t capacity, size_t min,
                      int timeout_ms) {
  if (const int refused = check_queue(queue)) return refused;
  if (completions == nullptr || min > capacity) return invalid("give space for at least `min` completions");
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms);
  std::unique_lock lock(queue->lock);
  while (queue->completed.size() < min && queue->running != 0) {
    queue->wake_at = std::min(queue->wake_at, min);
    if (timeout_ms < 0)
      queue->progress.wait(lock);
    else if (queue->progress.wait_until(lock, deadline) == std::cv_status::timeout)
      break;
  }
  const auto count = static_cast<std::ptrdiff_t>(std::min(capacity, queue->completed.size()));
  std::copy_n(queue->completed.begin(), count, completions);
  queue->completed.erase(queue->completed.begin(), queue->completed.begin() + count);
  if (eventfd_t ignored = 0; queue->event >= 0 && queue->completed.empty())
    (void)::eventfd_read(queue->event, &ignored);
  return count;
}

int claudefs_queue_fd(claudefs_queue* queue) {
  if (const int refused = check_queue(queue)) return refused;
  const std::lock_guard lock(queue->lock);
  if (queue->event < 0)
    queue->event = ::eventfd(queue->completed.empty() ? 0 : 1, EFD_CLOEXEC | EFD_NONBLOCK);
  return queue->event < 0 ? report(errno, "") : queue->event;
}

}  // extern "C"
}  // namespace claudefs::libclaudefs

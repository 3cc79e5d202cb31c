#include "access/fuse/detail/failover/proxy.h"

#include "access/fuse/detail/negotiate.h"
#include "access/fuse/detail/packet_reader.h"
#include "access/fuse/detail/spread_device.h"
#include "runtime/patient_device.h"
#include "runtime/queued_device.h"

namespace claudefs::access::fuse {
namespace detail::failover {

// What a site's Session takes for /dev/fuse. Requests reach it through Session::submit, without a copy.
class Proxy::SiteDevice final : public runtime::PacketDevice,
                                public runtime::PatientDevice,
                                public runtime::QueuedDevice {
 public:
  SiteDevice(Proxy& proxy, Site& site)
      : proxy_(proxy), site_(site), queues_(dynamic_cast<runtime::QueuedDevice*>(proxy.device_.get())) {}
  Task<Result<std::size_t>> read(MutableByteSpan) override {
    co_await proxy_.closed_.wait();
    co_return fail(Errc::connection_lost);
  }
  Task<Result<void>> write(std::vector<Buffer> pieces) override {
    return proxy_.on_packet(&site_, std::move(pieces), false);
  }
  Task<Result<void>> write_patiently(std::vector<Buffer> pieces) override {
    return proxy_.on_packet(&site_, std::move(pieces), true);
  }
  void close() override { proxy_.close(); }
  Result<void> prepare_queues(std::size_t bytes_max) override {
    if (queues_ == nullptr) return fail(Errc::unsupported, "this device has no queues");
    return queues_->prepare_queues(bytes_max);
  }
  Task<Result<void>> open_queues(std::function<void(Buffer)>) override {
    return queues_->open_queues([proxy = &proxy_](const Buffer& packet) { proxy->take(packet); });
  }

 private:
  Proxy& proxy_;
  Site& site_;
  runtime::QueuedDevice* queues_;
};

// Each file that is being carried over may occupy a kernel thread, which drops its pages.
constexpr std::size_t kMaxCarriedAtOnce = 64;

Proxy::Proxy(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device, unsigned site,
             client::FileSystem& files, SessionOptions options)
    : env_(env),
      device_(SpreadDevice::wrap(env, std::move(device))),
      options_(std::move(options)),
      closed_(env.executor()),
      changed_(env.executor()),
      carrying_(env.executor(), kMaxCarriedAtOnce),
      current_(site),
      scope_(env.executor()) {
  add_site(files);
}

void Proxy::add_site(client::FileSystem& files) {
  Site& site = current();
  SessionOptions options = options_;
  options.readers = 1;
  site.files = &files;
  site.session = std::make_unique<Session>(env_, std::make_unique<SiteDevice>(*this, site), files, options);
  if (!init_.empty())
    site.session->take_over({.init = init_, .maps_direct_descriptors = allows_direct_mmap(init_)});
  scope_.spawn(run_site(&site));
}

Task<void> Proxy::run_site(Site* site) {
  site->is_running = true;
  Result<void> served = co_await site->session->run();
  if (!served) outcome_ = std::move(served);
  site->is_running = false;
  changed_.notify_all();
}

Task<Result<void>> Proxy::run() {
  if (auto* const spread = dynamic_cast<SpreadDevice*>(device_.get()))
    spread->start(options_.io_bytes_max, nullptr, [this](const Buffer& packet) { take(packet); });
  for (unsigned i = 0; i < options_.readers; ++i) scope_.spawn(read_requests());
  scope_.spawn(watch_idle_writers());
  if (options_.is_being_killed) scope_.spawn(watch_killed_callers());
  while (current().is_running) co_await changed_.wait();
  co_return outcome_;
}

void Proxy::close() {
  if (closed_.is_set()) return;
  closed_.set();
  device_->close();
}

Task<void> Proxy::read_requests() {
  PacketReader reader(options_.io_bytes_max);
  while (!closed_.is_set()) {
    const Result<std::size_t> got = co_await device_->read(reader.space());
    if (!got) {
      if (got.error().code != Errc::connection_lost && !closed_.is_set()) outcome_ = fail(got.error());
      co_return close();
    }
    take(reader.take(*got));
  }
}

Task<Result<void>> Proxy::write_kernel(u64 unique, int code, std::vector<Buffer> body, bool may_block) {
  fuse_out_header header{.len = sizeof(fuse_out_header), .error = code, .unique = unique};
  for (const Buffer& piece : body) header.len += static_cast<u32>(piece.size());
  body.insert(body.begin(), to_buffer(header));
  auto* patient = may_block ? dynamic_cast<runtime::PatientDevice*>(device_.get()) : nullptr;
  return patient != nullptr ? patient->write_patiently(std::move(body)) : device_->write(std::move(body));
}

Task<void> Proxy::answer(u64 unique, int error) {
  if (unique != 0) (void)co_await write_kernel(unique, -error, std::vector<Buffer>());
}

Task<Result<void>> Proxy::hand_over() {
  co_return fail(Errc::unsupported, "a mount with --failover cannot be replaced: unmount, and mount again");
}

void Proxy::take_over(const KernelState&) { check_failed("a failover session cannot take a mount over"); }

SessionStats Proxy::stats() const {
  SessionStats sum{.known_inodes = nodes_.all().size() - 1};
  for (const Site& site : sites_) {
    if (!site.session) continue;
    const SessionStats stats = site.session->stats();
    sum.requests += stats.requests;
    sum.failed += stats.failed;
    sum.interrupted += stats.interrupted;
    sum.is_initialised |= stats.is_initialised;
    sum.over_uring |= stats.over_uring;
    sum.allows_idmap |= stats.allows_idmap;
    sum.maps_direct_descriptors |= stats.maps_direct_descriptors;
  }
  return sum;
}

}  // namespace detail::failover

std::unique_ptr<FailoverSession> FailoverSession::create(runtime::Env& env,
                                                         std::unique_ptr<runtime::PacketDevice> device,
                                                         unsigned site, client::FileSystem& files,
                                                         SessionOptions options) {
  return std::make_unique<detail::failover::Proxy>(env, std::move(device), site, files, std::move(options));
}

}  // namespace claudefs::access::fuse

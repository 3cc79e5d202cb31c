#include "runtime/http.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <cstring>
#include <map>
#include <mutex>
#include <optional>

#include <fmt/format.h>

#include "base/check.h"
#include "runtime/detail/curl_library.h"
#include "runtime/detail/worker_thread.h"
#include "runtime/fork_gate.h"
#include "runtime/sync.h"

namespace claudefs::runtime {

std::string_view HttpReply::field(std::string_view name) const {
  const auto found = std::ranges::find(fields, name, &HttpField::name);
  return found == fields.end() ? std::string_view() : found->value;
}

namespace detail {
namespace {

constexpr std::size_t kPart = 1 << 20;

// One request. The thread works on it until it is done; then only the executor's thread touches it.
struct Transfer : std::enable_shared_from_this<Transfer> {
  Transfer(const CurlLibrary& c, Executor& e) : curl(c), executor(e), done(e) {}
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;
  ~Transfer() { curl.slist_free_all(fields); }

  std::size_t send_into(char* to, std::size_t room) {
    std::size_t total = 0;
    while (total < room && piece < request.body.size()) {
      const Buffer& from = request.body[piece];
      const std::size_t part = std::min(room - total, from.size() - at);
      if (part != 0) std::memcpy(to + total, from.data() + at, part);
      total += part;
      at += part;
      if (at < from.size()) continue;
      ++piece;
      at = 0;
    }
    return total;
  }
  // The connection may have been closed before the server took anything.
  void send_again() { piece = at = 0; }

  bool receive(ByteSpan bytes) {
    if (received + bytes.size() > request.reply_most) return !(too_big = true);
    if (received + bytes.size() > reply.body.size()) {
      const std::size_t wanted = std::max(announced, 2 * (received + bytes.size()));
      Buffer larger = Buffer::allocate(std::min(request.reply_most, wanted));
      if (received != 0) std::memcpy(larger.data(), reply.body.data(), received);
      reply.body = std::move(larger);
    }
    if (!bytes.empty()) std::memcpy(reply.body.data() + received, bytes.data(), bytes.size());
    received += bytes.size();
    if (request.on_part && is_success && received >= told + kPart) tell_part();
    return true;
  }
  void tell_part() {
    told = received;
    executor.post_remote([self = shared_from_this(), so_far = reply.body.slice(0, received)] {
      if (!self->done.is_set()) self->request.on_part(so_far);
    });
  }
  void receive_line(std::string_view line) {
    while (!line.empty() && std::isspace(static_cast<unsigned char>(line.back()))) line.remove_suffix(1);
    if (line.starts_with("HTTP/")) {
      is_success = line.substr(std::min(line.size(), line.find(' '))).starts_with(" 2");
      return reply.fields.clear();  // an answer came before this one, such as 100
    }
    const std::size_t colon = line.find(':');
    if (colon == std::string_view::npos) return;
    std::string name(line.substr(0, colon));
    std::ranges::transform(name, name.begin(), [](unsigned char c) { return std::tolower(c); });
    line.remove_prefix(std::min(line.size(), line.find_first_not_of(' ', colon + 1)));
    if (name == "content-length") (void)std::from_chars(line.data(), line.data() + line.size(), announced);
    reply.fields.push_back({std::move(name), std::string(line)});
  }

  const CurlLibrary& curl;
  Executor& executor;
  HttpRequest request;
  HttpReply reply;
  std::size_t piece = 0, at = 0;  // of the request's body
  std::size_t received = 0, announced = 0, told = 0;
  bool is_success = false;
  bool too_big = false;
  curl_slist* fields = nullptr;
  CURLcode code = CURLE_OK;
  std::array<char, CURL_ERROR_SIZE> why{};
  Event done;
};

std::size_t on_send(char* to, std::size_t size, std::size_t count, void* transfer) {
  return static_cast<Transfer*>(transfer)->send_into(to, size * count);
}
int on_seek(void* transfer, curl_off_t offset, int origin) {
  if (offset != 0 || origin != SEEK_SET) return CURL_SEEKFUNC_CANTSEEK;
  static_cast<Transfer*>(transfer)->send_again();
  return CURL_SEEKFUNC_OK;
}
std::size_t on_receive(char* from, std::size_t size, std::size_t count, void* transfer) {
  const ByteSpan bytes(reinterpret_cast<const std::byte*>(from), size * count);
  return static_cast<Transfer*>(transfer)->receive(bytes) ? bytes.size() : 0;
}
std::size_t on_line(char* from, std::size_t size, std::size_t count, void* transfer) {
  static_cast<Transfer*>(transfer)->receive_line({from, size * count});
  return size * count;
}

Errc code_of(CURLcode code) {
  switch (code) {
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_RESOLVE_PROXY:
    case CURLE_COULDNT_CONNECT:
      return Errc::unavailable;
    case CURLE_OPERATION_TIMEDOUT:
      return Errc::timed_out;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_ISSUER_ERROR:
      return Errc::access_denied;
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
      return Errc::invalid_argument;
    default:
      return Errc::connection_lost;
  }
}

long milliseconds(Duration time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

// libcurl before 7.77 reads trusted certificates only from a file. If this one cannot be written, requests
// fail with an error about the CA file.
class CertificateFile {
 public:
  explicit CertificateFile(std::string_view pem) : fd_(::memfd_create("ca-file", MFD_CLOEXEC)) {
    const bool written = fd_ >= 0 && ::write(fd_, pem.data(), pem.size()) == std::ssize(pem);
    path_ = written ? fmt::format("/proc/self/fd/{}", fd_) : "/dev/null";
  }
  CertificateFile(const CertificateFile&) = delete;
  CertificateFile& operator=(const CertificateFile&) = delete;
  ~CertificateFile() {
    if (fd_ >= 0) ::close(fd_);
  }
  const char* path() const { return path_.c_str(); }

 private:
  const int fd_;
  std::string path_;
};

class CurlHttp final : public Http {
 public:
  CurlHttp(const CurlLibrary& curl, Env& env, HttpOptions options, bool use_proxy)
      : curl_(curl),
        executor_(env.executor()),
        options_(std::move(options)),
        use_proxy_(use_proxy),
        multi_(curl.multi_init()) {
    CFS_CHECK(multi_ != nullptr);
    curl_.multi_setopt(multi_, CURLMOPT_MAX_HOST_CONNECTIONS, static_cast<long>(options_.connections));
    thread_ = start_worker([this] { work(); });
  }
  ~CurlHttp() override {
    {
      const std::lock_guard lock(lock_);
      stopping_ = true;
    }
    curl_.multi_wakeup(multi_);
    thread_.join();
    for (const auto& [handle, transfer] : under_way_) end(handle);
    curl_.multi_cleanup(multi_);
  }

  Task<Result<HttpReply>> send(HttpRequest request) override {
    const auto transfer = std::make_shared<Transfer>(curl_, executor_);
    transfer->request = std::move(request);
    {
      const std::lock_guard lock(lock_);
      queued_.push_back(transfer);
    }
    curl_.multi_wakeup(multi_);
    co_await transfer->done.wait();
    if (transfer->too_big)
      co_return fail(Errc::too_big, fmt::format("{}: the answer has more than {} bytes",
                                                transfer->request.url, transfer->request.reply_most));
    if (transfer->code != CURLE_OK)
      co_return fail(code_of(transfer->code),
                     fmt::format("{}: {}", transfer->request.url, text_of(*transfer)));
    transfer->reply.body = transfer->reply.body.slice(0, transfer->received);
    co_return std::move(transfer->reply);
  }

 private:
  static std::string text_of(const Transfer& transfer) {
    return transfer.why.front() == '\0' ? transfer.curl.easy_strerror(transfer.code) : transfer.why.data();
  }

  void work() {
    while (advance()) curl_.multi_poll(multi_, nullptr, 0, 1000, nullptr);
  }
  bool advance() {
    const ForkGuard guard;
    if (!begin_queued()) return false;
    int running = 0;
    curl_.multi_perform(multi_, &running);
    finish_done();
    return true;
  }
  bool begin_queued() {
    std::vector<std::shared_ptr<Transfer>> fresh;
    {
      const std::lock_guard lock(lock_);
      if (stopping_) return false;
      fresh.swap(queued_);
    }
    for (std::shared_ptr<Transfer>& transfer : fresh) {
      CURL* handle = begin(*transfer);
      under_way_.emplace(handle, std::move(transfer));
      CFS_CHECK(curl_.multi_add_handle(multi_, handle) == CURLM_OK);
    }
    return true;
  }

  CURL* begin(Transfer& transfer) {
    CURL* const handle = curl_.easy_init();
    CFS_CHECK(handle != nullptr);
    const auto set = [this, handle](CURLoption option, auto value) {
      return curl_.easy_setopt(handle, option, value);
    };
    const HttpRequest& request = transfer.request;
    set(CURLOPT_URL, request.url.c_str());
    set(CURLOPT_PROTOCOLS_STR, "http,https");
    set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));  // one connection for each stream
    set(CURLOPT_NOSIGNAL, 1L);
    if (!use_proxy_) set(CURLOPT_PROXY, "");
    set(CURLOPT_CONNECTTIMEOUT_MS, milliseconds(options_.connect_within));
    set(CURLOPT_LOW_SPEED_LIMIT, 1L);
    set(CURLOPT_LOW_SPEED_TIME, std::max(1L, milliseconds(options_.silent_for) / 1000));
    set(CURLOPT_ERRORBUFFER, transfer.why.data());
    if (!options_.authorities.empty()) {
      std::string& text = options_.authorities;
      curl_blob trusted{text.data(), text.size(), CURL_BLOB_NOCOPY};
      if (set(CURLOPT_CAINFO_BLOB, &trusted) != CURLE_OK) {
        if (!certificates_) certificates_.emplace(text);
        set(CURLOPT_CAINFO, certificates_->path());
      }
    }
    if (request.method == "PUT" || request.method == "POST") {
      std::size_t size = 0;
      for (const Buffer& piece : request.body) size += piece.size();
      set(CURLOPT_UPLOAD, 1L);
      set(CURLOPT_INFILESIZE_LARGE, static_cast<curl_off_t>(size));
      set(CURLOPT_UPLOAD_BUFFERSIZE, 256L << 10);  // more would not stay in a core's cache
      set(CURLOPT_READFUNCTION, on_send);
      set(CURLOPT_READDATA, &transfer);
      set(CURLOPT_SEEKFUNCTION, on_seek);
      set(CURLOPT_SEEKDATA, &transfer);
    }
    if (request.method == "HEAD")
      set(CURLOPT_NOBODY, 1L);
    else if (request.method != "GET" && request.method != "PUT")
      set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
    set(CURLOPT_BUFFERSIZE, 512L << 10);
    set(CURLOPT_WRITEFUNCTION, on_receive);
    set(CURLOPT_WRITEDATA, &transfer);
    set(CURLOPT_HEADERFUNCTION, on_line);
    set(CURLOPT_HEADERDATA, &transfer);
    for (const HttpField& field : request.fields)
      transfer.fields =
          curl_.slist_append(transfer.fields, fmt::format("{}: {}", field.name, field.value).c_str());
    set(CURLOPT_HTTPHEADER, transfer.fields);
    return handle;
  }

  void finish_done() {
    int left = 0;
    while (const CURLMsg* message = curl_.multi_info_read(multi_, &left)) {
      if (message->msg != CURLMSG_DONE) continue;
      CURL* const handle = message->easy_handle;
      const auto found = under_way_.find(handle);
      const std::shared_ptr<Transfer> transfer = std::move(found->second);
      under_way_.erase(found);
      transfer->code = message->data.result;
      long status = 0;
      curl_.easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &status);
      transfer->reply.status = static_cast<int>(status);
      end(handle);
      executor_.post_remote([transfer] { transfer->done.set(); });
    }
  }
  void end(CURL* handle) {
    curl_.multi_remove_handle(multi_, handle);
    curl_.easy_cleanup(handle);
  }

  const CurlLibrary& curl_;
  Executor& executor_;
  HttpOptions options_;
  const bool use_proxy_;
  CURLM* const multi_;
  std::mutex lock_;
  std::vector<std::shared_ptr<Transfer>> queued_;         // guarded by the lock
  bool stopping_ = false;                                 // likewise
  std::map<CURL*, std::shared_ptr<Transfer>> under_way_;  // the thread's
  std::optional<CertificateFile> certificates_;           // the thread's
  std::thread thread_;
};

}  // namespace
}  // namespace detail

Result<std::unique_ptr<Http>> Http::create(Env& env, HttpOptions options) {
  TRY_ASSIGN(const detail::CurlLibrary* curl, detail::load_curl());
  return std::make_unique<detail::CurlHttp>(*curl, env, std::move(options), true);
}

Result<std::unique_ptr<Http>> Http::create_without_proxy(Env& env, HttpOptions options) {
  TRY_ASSIGN(const detail::CurlLibrary* curl, detail::load_curl());
  return std::make_unique<detail::CurlHttp>(*curl, env, std::move(options), false);
}

}  // namespace claudefs::runtime

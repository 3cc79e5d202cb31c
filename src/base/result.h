// The type for errors that a disk, a peer, a client or an operator can cause.
//
// `Result<T>` is a [[nodiscard]] subset of std::expected<T, Error>. Our own bugs (broken invariants) are not
// Results: see check.h. A missing value is std::optional, not an error. A code exists only if some caller
// acts on it. Details go to the text, which names the object and, if there is one, the remedy.
#pragma once

#include <cstdint>
#include <expected>
#include <new>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace claudefs {

// Sent between nodes: never renumber, only append.
enum class Errc : std::uint16_t {
  ok = 0,
  not_found = 1,         // ENOENT
  exists = 2,            // EEXIST
  not_directory = 3,     // ENOTDIR
  is_directory = 4,      // EISDIR
  not_empty = 5,         // ENOTEMPTY
  access_denied = 6,     // EACCES
  not_permitted = 7,     // EPERM
  invalid_argument = 8,  // EINVAL
  name_too_long = 9,     // ENAMETOOLONG
  no_space = 10,         // ENOSPC
  quota_exceeded = 11,   // EDQUOT
  too_many_links = 12,   // EMLINK
  cross_device = 13,     // EXDEV
  no_data = 14,          // ENODATA
  out_of_range = 15,     // ERANGE
  too_big = 16,          // E2BIG
  file_too_big = 17,     // EFBIG
  io_error = 18,         // EIO
  corrupt = 19,          // EIO: a checksum, hash or format did not hold
  stale = 20,            // ESTALE: the inode or handle is gone
  read_only = 21,        // EROFS
  unsupported = 22,      // EOPNOTSUPP
  busy = 23,             // EBUSY
  would_loop = 24,       // EINVAL: a directory moved below itself
  symlink_loop = 25,     // ELOOP
  // Transport and cluster. Callers retry these until their own deadline.
  unavailable = 40,  // no leader, no quorum or an unreachable peer: try again
  not_leader = 41,   // ask the hinted leader
  timed_out = 42,
  cancelled = 43,
  connection_lost = 44,  // the request may or may not have been applied
  overloaded = 45,       // a limit is reached: retry later
  conflict = 46,  // another transaction holds the key, or the expected version has changed: start again
  fenced = 47,    // the session has expired; open a new one
  moved = 48,     // nothing was done: the name is in another fragment of its directory; ask there
  // Start-up and configuration.
  wrong_cluster = 60,
  wrong_node = 61,
  wrong_version = 62,
  locked = 63,  // a living process has it
  address_in_use = 64,
  not_configured = 65,
};

// The errno that a POSIX caller sees; EIO for codes without a better one.
int errno_of(Errc code);
// The Errc for an errno that a system call returned.
Errc errc_of_errno(int value);
std::string_view name_of(Errc code);
// True for errors after which the same request may succeed later or elsewhere.
bool is_retryable(Errc code);

struct Error {
  // Out of line, because every `co_await` and TRY has an error path, and those rarely run.
  Error() = default;
  Error(Errc its_code, std::string its_text) noexcept;
  Error(const Error&);
  Error(Error&&) noexcept;
  Error& operator=(const Error&);
  Error& operator=(Error&&) noexcept;
  ~Error();

  Errc code = Errc::ok;
  std::string text;  // for people: names the object and, if there is one, the remedy

  bool operator==(const Error&) const = default;
  // "no_space: /data/1: 3 MiB left; delete files or add a node"
  std::string to_string() const;
};

template <class T = void>
class Result;

template <class T>
inline constexpr bool is_result = false;
template <class T>
inline constexpr bool is_result<Result<T>> = true;

namespace result_detail {
// The standard traits instantiate several classes for each question.
template <class T, class... From>
concept Constructible = __is_constructible(T, From...);
template <class From, class To>
concept Convertible = requires(void (*take)(To), From&& from) { take(static_cast<From&&>(from)); };
template <class T>
concept Nullable = requires(const T& t) { t.has_value(); };

// False for the arguments of Result<T>'s other constructors.
template <class Argument, class T>
inline constexpr bool is_value = true;
template <class T>
inline constexpr bool is_value<Result<T>, T> = false;
template <class E, class T>
inline constexpr bool is_value<std::unexpected<E>, T> = false;
template <class T>
inline constexpr bool is_value<std::in_place_t, T> = false;

[[noreturn]] void throw_no_value(const Error& error);
}  // namespace result_detail

// Not derived from std::expected, which is slow to compile for hundreds of types in every unit.
template <class T>
class [[nodiscard]] Result {
 public:
  using value_type = T;

  Result() : value_() {}
  explicit Result(std::in_place_t) : value_() {}
  template <class U = T>
    requires result_detail::is_value<std::remove_cvref_t<U>, T> && result_detail::Constructible<T, U>
  explicit(!result_detail::Convertible<U, T>) Result(U&& value) : value_(std::forward<U>(value)) {}
  // A template, so that a braced list always means the value.
  template <class E>
  Result(std::unexpected<E>&& failure) : error_(std::move(failure.error())), has_value_(false) {}
  template <class E>
  Result(const std::unexpected<E>& failure) : error_(failure.error()), has_value_(false) {}

  Result(Result&& other) noexcept { construct(std::move(other)); }
  Result(const Result& other)
    requires result_detail::Constructible<T, const T&>
  {
    construct(other);
  }
  template <class U>
    requires(!std::is_same_v<T, U> && result_detail::Constructible<T, U> &&
             !result_detail::Constructible<T, Result<U>>)
  explicit(!result_detail::Convertible<U, T>) Result(Result<U>&& other) {
    construct(std::move(other));
  }
  template <class U>
    requires(!std::is_same_v<T, U> && result_detail::Constructible<T, const U&> &&
             !result_detail::Constructible<T, Result<U>>)
  explicit(!result_detail::Convertible<const U&, T>) Result(const Result<U>& other) {
    construct(other);
  }

  Result& operator=(Result&& other) noexcept {
    if (has_value_ && other.has_value_) {
      value_ = std::move(other.value_);
    } else if (this != &other) {
      this->~Result();
      ::new (this) Result(std::move(other));
    }
    return *this;
  }
  Result& operator=(const Result& other)
    requires result_detail::Constructible<T, const T&>
  {
    *this = Result(other);
    return *this;
  }
  ~Result() {
    if (has_value_)
      value_.~T();
    else
      error_.~Error();
  }

  bool has_value() const noexcept { return has_value_; }
  explicit operator bool() const noexcept { return has_value_; }

  // These require a value.
  T& operator*() & noexcept { return value_; }
  const T& operator*() const& noexcept { return value_; }
  T&& operator*() && noexcept { return std::move(value_); }
  T* operator->() noexcept { return &value_; }
  const T* operator->() const noexcept { return &value_; }
  // These require an error.
  Error& error() & noexcept { return error_; }
  const Error& error() const& noexcept { return error_; }
  Error&& error() && noexcept { return std::move(error_); }

  // For tests: an error is thrown.
  T& value() & {
    if (!has_value_) result_detail::throw_no_value(error_);
    return value_;
  }
  const T& value() const& {
    if (!has_value_) result_detail::throw_no_value(error_);
    return value_;
  }
  T&& value() && { return std::move(value()); }

  template <class U>
  T value_or(U&& other) const& {
    return has_value_ ? value_ : static_cast<T>(std::forward<U>(other));
  }
  template <class U>
  T value_or(U&& other) && {
    return has_value_ ? std::move(value_) : static_cast<T>(std::forward<U>(other));
  }

  template <class U>
  bool operator==(const Result<U>& other) const {
    return has_value_ == other.has_value() && (has_value_ ? value_ == *other : error_ == other.error());
  }
  template <class U>
    requires(!result_detail::Nullable<U>)  // std::optional brings its own
  bool operator==(const U& other) const {
    return has_value_ && value_ == other;
  }

 private:
  template <class U>
  friend class Result;

  template <class Other>
  void construct(Other&& other) {
    has_value_ = other.has_value_;
    if (has_value_)
      ::new (static_cast<void*>(&value_)) T(static_cast<Other&&>(other).value_);
    else
      ::new (&error_) Error(static_cast<Other&&>(other).error_);
  }

  union {
    T value_;
    Error error_;
  };
  bool has_value_ = true;
};

template <>
class [[nodiscard]] Result<void> {
 public:
  using value_type = void;

  Result() noexcept {}
  template <class E>
  Result(std::unexpected<E>&& failure) : error_(std::move(failure.error())), has_value_(false) {}
  template <class E>
  Result(const std::unexpected<E>& failure) : error_(failure.error()), has_value_(false) {}
  Result(Result&& other) noexcept : has_value_(other.has_value_) {
    if (!has_value_) ::new (&error_) Error(std::move(other.error_));
  }
  Result(const Result& other) : has_value_(other.has_value_) {
    if (!has_value_) ::new (&error_) Error(other.error_);
  }
  Result& operator=(Result other) noexcept {
    this->~Result();
    ::new (this) Result(std::move(other));
    return *this;
  }
  ~Result() {
    if (!has_value_) error_.~Error();
  }

  bool has_value() const noexcept { return has_value_; }
  explicit operator bool() const noexcept { return has_value_; }
  void operator*() const noexcept {}
  Error& error() & noexcept { return error_; }
  const Error& error() const& noexcept { return error_; }
  Error&& error() && noexcept { return std::move(error_); }
  void value() const {
    if (!has_value_) result_detail::throw_no_value(error_);
  }
  bool operator==(const Result& other) const {
    return has_value_ == other.has_value_ && (has_value_ || error_ == other.error_);
  }

 private:
  union {
    Error error_;
  };
  bool has_value_ = true;
};

// return fail(Errc::not_found, "volume 'x' does not exist");
// Cold, so that the compiler does not inline the code that composes the text.
[[nodiscard, gnu::cold]] std::unexpected<Error> fail(Errc code, std::string text);
[[nodiscard, gnu::cold]] std::unexpected<Error> fail(Errc code, const char* text = "");
[[nodiscard, gnu::cold]] std::unexpected<Error> fail(Error&& error);
[[nodiscard, gnu::cold]] std::unexpected<Error> fail(const Error& error);
// Converts an errno and names the failed action: fail_errno(EIO, "read /data/1/log.3").
[[nodiscard, gnu::cold]] std::unexpected<Error> fail_errno(int value, std::string_view doing);

}  // namespace claudefs

// Outside coroutines: TRY(expr) returns the error of `expr`; TRY_ASSIGN(auto x, expr) also takes its value.
// Inside a coroutine, `co_await` of a failed Result ends the coroutine: see runtime/task.h.
#define CFS_CONCAT_(a, b) a##b
#define CFS_CONCAT(a, b) CFS_CONCAT_(a, b)
#define TRY(...)                                               \
  do {                                                         \
    if (auto try_result_ = (__VA_ARGS__); !try_result_)        \
      return ::claudefs::fail(std::move(try_result_.error())); \
  } while (0)
#define TRY_ASSIGN(target, ...) TRY_ASSIGN_(CFS_CONCAT(try_value_, __LINE__), target, __VA_ARGS__)
#define TRY_ASSIGN_(name, target, ...)                         \
  auto name = (__VA_ARGS__);                                   \
  if (!name) return ::claudefs::fail(std::move(name.error())); \
  target = std::move(*name)

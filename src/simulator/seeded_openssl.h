// While this object lives, OpenSSL draws its random numbers from a seed. Else keys and certificates would
// differ from run to run. So would the lengths of some messages, and then the order of events.
#pragma once

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <optional>

#include "base/check.h"
#include "sim/random_stream.h"

// The successor of RAND_METHOD is a provider, which cannot be changed once OpenSSL has drawn a number.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

namespace claudefs::simulator {

class SeededOpenssl {
 public:
  explicit SeededOpenssl(u64 seed) {
    static constexpr RAND_METHOD kMethod{.bytes = draw, .pseudorand = draw, .status = [] { return 1; }};
    CFS_CHECK(kIgnoresConfiguration && !stream_);
    stream_.emplace(seed, "openssl");
    CFS_CHECK(RAND_set_rand_method(&kMethod) == 1);
  }
  ~SeededOpenssl() {
    RAND_set_rand_method(nullptr);
    stream_.reset();
  }
  SeededOpenssl(const SeededOpenssl&) = delete;
  SeededOpenssl& operator=(const SeededOpenssl&) = delete;

  // Equal for two runs of a seed that have drawn equally many numbers.
  static u64 fingerprint() { return stream_->next(); }

 private:
  static int draw(unsigned char* out, int size) {
    stream_->fill_secret({reinterpret_cast<std::byte*>(out), static_cast<std::size_t>(size)});
    return 1;
  }
  static inline std::optional<sim::RandomStream> stream_;
  // The machine's openssl.cnf may prefer other curves, and then a seed would be another run there. OpenSSL
  // reads that file at its first use, so this must happen before main().
  static inline const bool kIgnoresConfiguration =
      OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr) == 1;
};

}  // namespace claudefs::simulator

#pragma GCC diagnostic pop

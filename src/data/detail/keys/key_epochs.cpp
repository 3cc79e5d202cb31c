#include "data/detail/keys/key_epochs.h"

#include "base/mutant.h"
#include "cluster/formats.h"
#include "codec/subkey.h"
#include "data/detail/keys/records.h"

namespace claudefs::data {

using runtime::Task;

Task<Result<void>> KeyEpochs::fetch(runtime::Instant newer_than) {
  const auto lock = co_await fetching_.lock();
  if (asked_ && *asked_ > newer_than) co_return Result<void>();
  const runtime::Instant now = env_.now();
  const codec::DomainKey domain = keys_.front().domain;
  const GetKeyEpochs ask{codec::derive_subkey(domain, "claudefs domain name v1", {}),
                         static_cast<KeyEpoch>(keys_.size() - 1)};
  const Result<GetKeyEpochs::Reply> reply = co_await router_.call(ShardId{0}, ask).result();
  // An older release refuses the request, and has only epoch 0.
  const bool refused =
      !reply && (reply.error().code == Errc::unsupported || reply.error().code == Errc::access_denied);
  if (!reply && (!refused || cluster::formats_of(router_.map()).level >= 3)) co_return fail(reply.error());
  if (reply)
    for (const codec::SecretKey& secret : reply->secrets)
      keys_.emplace_back(domain, static_cast<KeyEpoch>(keys_.size()), secret);
  asked_ = now;
  co_return Result<void>();
}

Task<Result<codec::ChunkKeys>> KeyEpochs::current() {
  const runtime::Instant oldest = env_.now() + -kKeyLease;
  if (!asked_ || (*asked_ <= oldest && !CFS_MUTANT(data_key_lease_never_ends))) co_await fetch(oldest);
  co_return keys_.back();
}

Task<Result<void>> KeyEpochs::check_current(KeyEpoch epoch) {
  const codec::ChunkKeys now = co_await current();
  if (now.epoch > epoch) co_return fail(Errc::conflict, "the data key was rotated during the write");
  co_return Result<void>();
}

Task<Result<codec::ChunkKeys>> KeyEpochs::at(KeyEpoch epoch) {
  if (epoch >= keys_.size()) co_await fetch(env_.now());
  if (epoch >= keys_.size()) co_return fail(Errc::corrupt, fmt::format("there is no key epoch {}", epoch));
  co_return keys_[epoch];
}

}  // namespace claudefs::data

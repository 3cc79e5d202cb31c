#include "site/detail/pairing.h"

#include <fmt/format.h>

#include "base/hex.h"
#include "meta/session_volume.h"
#include "meta/volumes.h"
#include "site/detail/transport.h"

namespace claudefs::site {
namespace {

constexpr std::string_view kTokenPrefix = "cfs-site-";
constexpr std::size_t kSecretBytes = 32;

std::string make_secret(runtime::Env& env) {
  std::array<std::byte, kSecretBytes> bytes{};
  env.random().fill_secret(bytes);
  return hex_text(bytes);
}

i64 seconds_now(runtime::Env& env) { return env.wall_now().ns / 1'000'000'000; }

Error bad_token() {
  return {Errc::access_denied,
          "the token is used, expired or of another site; run `claudefs site token` there again"};
}

struct Candidate {
  std::optional<meta::Volume> volume;
  bool is_empty = true;  // and not paired, so that pairs never form a ring
};

Task<Result<Candidate>> inspect_volume(cluster::Router* router, std::string name) {
  const Catalog catalog = co_await load_catalog(router);
  if (catalog.pairs.size() >= kMaxPairs)
    co_return fail(Errc::too_big, fmt::format("a cluster has at most {} pairs; unpair one", kMaxPairs));
  const Result<meta::Volume> volume = co_await router->call(ShardId{0}, meta::FindVolume(name)).result();
  if (!volume) co_return volume.error().code == Errc::not_found ? Result<Candidate>() : fail(volume.error());
  if (meta::is_cache_volume(volume->id))
    co_return fail(Errc::not_permitted, "a cache volume cannot be paired");
  if (catalog.is_paired(volume->id)) co_return Candidate{*volume, false};
  if (catalog.volumes.contains(volume->id))
    co_return fail(Errc::exists, "the volume's last pair is still being removed; try again in a moment");
  const meta::ReadFragments::Reply root =
      co_await router->call(volume->root.shard(), meta::ReadFragments(volume->root));
  u64 entries = root.inode.size;
  for (const meta::Fragment& fragment : root.fragments)
    entries +=
        (co_await router->call(fragment.inode.shard(), meta::GetAttributes(fragment.inode))).inode.size;
  co_return Candidate{*volume, entries == 0};
}

Task<Result<void>> add_pair(Admin admin, Candidate candidate, Pair pair, PairedVolume settings, u64 token) {
  if (!candidate.volume)
    candidate.volume = co_await admin.router.call(ShardId{0}, meta::CreateVolume(settings.name));
  pair.volume = candidate.volume->id;
  pair.volume_name = settings.name;
  settings.seed = admin.env.random().next();
  const auto add = [&](Catalog& catalog) -> Result<void> {
    if (token != 0 && catalog.tokens.erase(token) == 0) return fail(bad_token());
    catalog.volumes.try_emplace(pair.volume, settings);
    catalog.pairs[link_id(pair.secret)] = pair;
    return {};
  };
  co_return co_await update_catalog(&admin.router, add).result();
}

}  // namespace

Result<std::string> parse_token(std::string_view text) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(" \t\r\n")));
  text = text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
  if (!text.starts_with(kTokenPrefix) || text.size() != kTokenPrefix.size() + 2 * kSecretBytes)
    return fail(Errc::invalid_argument,
                "that is no site token; copy the whole output of `claudefs site token` at the other site");
  return std::string(text.substr(kTokenPrefix.size()));
}

Task<Result<std::string>> Admin::make_token(std::string volume, std::string conduit) const {
  const Token token{make_secret(env), seconds_now(env) + kTokenSeconds, std::move(volume),
                    std::move(conduit)};
  const auto add = [&](Catalog& catalog) {
    std::erase_if(catalog.tokens, [&](const auto& each) { return each.second.expires < seconds_now(env); });
    if (catalog.tokens.size() >= kMaxTokens)
      catalog.tokens.erase(
          std::ranges::min_element(catalog.tokens, {}, [](const auto& each) { return each.second.expires; }));
    catalog.tokens[link_id(token.secret)] = token;
    return Result<void>();
  };
  co_await update_catalog(&router, add);
  co_return std::string(kTokenPrefix) + token.secret;
}

Task<Result<Join::Reply>> accept_join(Admin admin, u64 id, Join request) {
  const Catalog catalog = co_await load_catalog(&admin.router);
  if (!catalog.tokens.contains(id) || request.secret.size() != 2 * kSecretBytes) co_return fail(bad_token());
  const Token& token = catalog.tokens.at(id);
  if (!token.volume.empty() && token.volume != request.volume)
    co_return fail(Errc::access_denied, fmt::format("the token is for the volume '{}'", token.volume));
  const Candidate own = co_await inspect_volume(&admin.router, request.volume);
  if (!own.volume && !request.exists)
    co_return fail(
        Errc::not_found,
        fmt::format("neither site has the volume '{}'; see `claudefs volume list`", request.volume));
  if (!own.is_empty && !request.is_empty)
    co_return fail(
        Errc::not_empty,
        fmt::format("the volume '{}' has files or a pair at both sites; at one it must be new or empty",
                    request.volume));
  Join::Reply reply{site_name(admin.router.map()), own.is_empty && request.exists};
  Pair pair{.secret = request.secret, .peer_name = printable(request.site)};
  if (token.conduit.empty())
    reply.addresses = node_addresses(admin.router.map());
  else
    pair.addresses.push_back(token.conduit);
  const PairedVolume settings{request.volume, 0, reply.is_replica, reply.is_replica && request.read_only};
  co_await add_pair(admin, own, std::move(pair), settings, id);
  co_return reply;
}

Task<Result<Paired>> Admin::pair(PairRequest request) const {
  const std::string secret = co_await parse_token(request.token);
  // Also shows that this cluster can store a pair, before the other one does.
  const auto check = [&](Catalog& catalog) -> Result<void> {
    if (!catalog.tokens.contains(link_id(secret))) return {};
    return fail(Errc::invalid_argument,
                "this site made the token; run `claudefs site pair` at the other one");
  };
  co_await update_catalog(&router, check);
  const Candidate own = co_await inspect_volume(&router, request.volume);
  Result<StreamPtr> stream;
  for (const runtime::Instant deadline = env.now() + std::chrono::seconds(5);;
       co_await env.executor().sleep(std::chrono::milliseconds(500))) {
    stream = co_await dial(&env, request.address, Preamble(Role::initiator, link_id(secret))).result();
    if (stream) break;
    if (stream.error().code == Errc::not_found) co_return fail(bad_token());
    if (env.now() > deadline)
      co_return fail(stream.error().code,
                     fmt::format("cannot pair through {}: {}. --with takes a node of the other site, or the "
                                 "conduit that its token was made for",
                                 request.address, stream.error().text));
  }
  Remote remote;
  remote.link = co_await net::Link::open(&env, std::move(*stream), secret, nullptr, true);
  // The token may stay in a shell's history, so the pair has a secret of its own.
  const Join join{site_name(router.map()), request.volume, make_secret(env),
                  own.volume.has_value(),  own.is_empty,   request.read_only};
  const Join::Reply reply = co_await remote.call(join);
  Pair pair{.secret = join.secret,
            .peer_name = printable(reply.site),
            .initiates = true,
            .addresses = {request.address},
            .bandwidth = request.bandwidth,
            .ids = request.ids};
  learn_addresses(pair, reply.addresses);
  const PairedVolume settings{request.volume, 0, !reply.is_replica, !reply.is_replica && request.read_only};
  if (const Result<void> added = co_await add_pair(*this, own, pair, settings, 0).result(); !added)
    co_return fail(added.error().code, added.error().to_string() +
                                           "; run `claudefs site unpair` at the other site, and pair again");
  co_return Paired{link_id(pair.secret), pair.peer_name, settings.joined};
}

}  // namespace claudefs::site

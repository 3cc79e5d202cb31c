#include "access/nfs/exports.h"

#include <algorithm>

#include "base/log.h"
#include "meta/squash.h"

namespace claudefs::access::nfs {

using runtime::Task;

std::string path_of(const meta::Export& rule) {
  return "/" + rule.volume + (rule.directory.empty() ? "" : "/" + rule.directory);
}

static bool is_in_networks(const std::vector<Network>& networks, const std::string& client) {
  const std::optional<Address> address = Address::parse(client);
  return address && std::ranges::any_of(networks, [&](const Network& one) { return one.has(*address); });
}

bool Share::is_for(const std::string& client) const {
  return is_in_networks(clients, client) || (read_only_view != nullptr && read_only_view->is_for(client));
}

bool Share::takes(meta::Security by) const { return std::ranges::find(security, by) != security.end(); }

client::Caller Share::caller_of(bool known, client::Caller caller) const {
  if (!known || rule.squash == meta::Squash::all) return {options.anonymous_uid, options.anonymous_gid, {}};
  if (rule.squash == meta::Squash::none) return caller;
  const u32 uid = caller.uid, gid = caller.gid;
  meta::squash(caller);
  if (uid == 0) caller.uid = options.anonymous_uid;
  if (uid == 0 || gid == 0) caller.gid = options.anonymous_gid;
  return caller;
}

namespace {

std::vector<Network> parse_networks(const std::vector<std::string>& texts) {
  std::vector<Network> out;
  for (const std::string& text : texts)
    if (const Result<Network> network = Network::parse(text)) out.push_back(*network);
  return out;
}

bool is_gone(Errc code) {
  return code == Errc::not_found || code == Errc::not_directory || code == Errc::stale;
}

}  // namespace

Task<Result<void>> Exports::refresh() {
  const u64 turn = ++begun_;
  const meta::Exports rules = co_await volumes_.exports();
  std::vector<SharePtr> now;
  std::map<std::string, std::string> missing;
  bool complete = true;
  for (std::size_t i = 0; i < rules.all.size(); ++i) {
    const meta::Export& rule = rules.all[i];
    meta::Securities security = i < rules.security.size() ? rules.security[i] : meta::Securities();
    if (security.empty()) security.push_back(meta::Security::sys);
    const meta::ExportOptions options = rules.options_of(i);
    const Result<SharePtr> found = co_await find_root(rule, security, options).result();
    if (found) {
      now.push_back(*found);
      continue;
    }
    // While the cluster does not answer, clients wait. They would take "no such file" for true.
    const auto before = std::ranges::find_if(shares_, [&](const SharePtr& share) {
      return share->rule == rule && share->security == security && share->options == options;
    });
    const bool gone = is_gone(found.error().code);
    if (!gone && before != shares_.end()) now.push_back(*before);
    complete = complete && (gone || before != shares_.end());
    const std::string path = path_of(rule), why = found.error().to_string();
    if (missing_[path] != why)
      log::warn("nfs", "an export cannot be reached", {log::kv("export", path), log::kv("error", why)});
    missing[path] = why;
  }
  // A name may have passed to another volume since the rules were read. Its exports are removed before that.
  const auto is_new_volume = [this](const SharePtr& share) {
    return std::ranges::count(shares_, share->volume, &Share::volume) == 0;
  };
  if (std::ranges::any_of(now, is_new_volume)) {
    const meta::Exports current = co_await volumes_.exports();
    std::erase_if(now, [&](const SharePtr& share) {
      return is_new_volume(share) && std::ranges::count(current.all, share->rule) == 0;
    });
  }
  if (turn < shown_) co_return Result<void>();  // one that began later has newer rules
  shown_ = turn;
  const auto rule_of = [](const SharePtr& share) {
    return std::tie(share->rule, share->security, share->options);
  };
  if (!std::ranges::equal(shares_, now, {}, rule_of, rule_of)) ++version_;
  shares_ = std::move(now);
  missing_ = std::move(missing);
  complete_ = complete;
  const std::lock_guard lock(published_->lock);
  published_->shares = shares_;
  published_->complete = complete_;
  published_->turn = shown_;
  co_return Result<void>();
}

void Exports::follow(Published& main) {
  if (main.turn == shown_) return;
  const std::lock_guard lock(main.lock);
  shares_ = main.shares;
  complete_ = main.complete;
  shown_ = main.turn;
}

Task<Result<SharePtr>> Exports::find_root(meta::Export rule, meta::Securities security,
                                          meta::ExportOptions options) {
  auto share = std::make_shared<Share>();
  share->files = co_await volumes_.open(rule.volume);
  share->volume = share->files->volume().id;
  const InodeId top = share->files->volume().root;
  if (rule.directory.empty())
    share->root = co_await share->files->get_attributes(top);
  else
    share->root = co_await share->files->resolve(rule.directory);
  if (share->root.type != client::FileType::directory) co_return fail(Errc::not_directory);
  share->clients = parse_networks(rule.networks);
  share->rule = std::move(rule);
  share->security = std::move(security);
  share->options = std::move(options);
  if (!share->options.read_only_networks.empty()) {
    auto view = std::make_shared<Share>(*share);
    view->rule.read_only = true;
    view->clients = parse_networks(share->options.read_only_networks);
    share->read_only_view = std::move(view);
  }
  co_return SharePtr(std::move(share));
}

Result<Exports::Found> Exports::find(const std::string& path, const std::string& client) const {
  std::string asked = path;
  while (asked.size() > 1 && asked.ends_with('/')) asked.pop_back();
  const SharePtr* nearest = nullptr;  // the one that has most of the path
  for (const SharePtr& share : shares_) {
    const std::string at = path_of(share->rule);
    const bool has_it = asked == at || asked.starts_with(at + "/");
    if (has_it && (nearest == nullptr || at.size() > path_of((*nearest)->rule).size())) nearest = &share;
  }
  if (nearest == nullptr && !complete_) return fail(Errc::unavailable, "the cluster does not answer yet");
  if (nearest == nullptr) return fail(Errc::not_found, "it is not exported");
  if (!(*nearest)->is_for(client)) return fail(Errc::access_denied, "it is not exported to this client");
  const std::string below = asked.substr(path_of((*nearest)->rule).size());
  return Found{*nearest, below.empty() ? below : below.substr(1)};
}

Result<SharePtr> Exports::find(VolumeId volume, InodeId root, const std::string& client) const {
  for (const SharePtr& share : shares_) {
    if (share->volume != volume || share->root.id != root) continue;
    if (is_in_networks(share->clients, client)) return share;
    if (!share->is_for(client)) return fail(Errc::access_denied, "it is not exported to this client");
    return share->read_only_view;
  }
  if (!complete_) return fail(Errc::unavailable, "the cluster does not answer yet");
  return fail(Errc::stale, "it is exported no more");
}

SharePtr Exports::at(const SharePtr& outer, InodeId directory, const std::string& client) const {
  for (const SharePtr& share : shares_)
    if (share->volume == outer->volume && share->root.id == directory && share->is_for(client)) return share;
  return outer;
}

}  // namespace claudefs::access::nfs

// What an operation runs with: a connection to the cluster, and either a command's console or a gateway.
#pragma once

#include <functional>
#include <map>

#include "base/progress_line.h"
#include "manage/argument.h"
#include "manage/core/admin_access.h"

namespace claudefs::manage {

using web::Call;
using web::Reply;

// Exit status if a command did its work but a problem remains, such as damage that could not be repaired.
inline constexpr int kLeftWrong = 3;

struct Console {
  explicit Console(std::string file = kClusterFile);
  void print(const Json& result);  // only with --json

  std::string cluster_file;
  std::string noun;  // the command's first word, after which its sessions are named
  bool json = false, one_line = false;
  int exit_code = 0;
  ProgressLine line;
};

struct ClusterView;

struct Gateway {
  // The state of this gateway's latest job of that name, with "state": "none" before the first.
  Json& latest(const std::string& job);

  const ClusterView& view;
  runtime::Scope& jobs;  // work that outlasts its request; it must end once the RPC client is stopped
  std::map<std::string, Json> job_states{};
};

struct Context {
  // These do nothing in a gateway.
  void progress(std::string_view what, u64 done, u64 total) const;
  void show(const std::string& text) const;  // on standard output, unless that is for JSON
  void warn(const std::string& text) const;  // on standard error
  void set_incomplete() const;               // the command ends with kLeftWrong

  admin::Cluster cluster() const { return {env, rpc, router}; }

  runtime::Env& env;
  const cluster::ClusterSpec& spec;
  net::Client& rpc;
  cluster::Router& router;
  Gateway* gateway = nullptr;  // one of these two is set, except in a server
  Console* console = nullptr;
  client::FileSystem* files = nullptr;  // within in_session()
};

std::string text_of(const Call& call, const char* field);  // empty for a missing field
runtime::Task<Result<admin::Cluster>> with_fresh_map(Context* context);

// Runs `work` in a session that is bound to `volume`, or to none if that is empty. A session lasts for one
// request, so that an idle gateway holds no leases.
using Work = std::function<Reply(Context*, Call)>;
Reply in_session(Context* context, std::string volume, Work work, Call call,
                 std::optional<client::NameSync> names = std::nullopt);

using Run = Reply (*)(Context*, Call);

template <Run kWork>
Reply in_volume(Context* context, Call call) {  // the call's subject
  std::string volume = call.id;
  return in_session(context, std::move(volume), kWork, std::move(call));
}

template <Run kWork>
Reply in_no_volume(Context* context, Call call) {
  return in_session(context, "", kWork, std::move(call));
}

// Whose cluster file a command accepts. The servers check an enrolled client's rights in either case.
enum class ClusterFile : u8 { administrator, any };

// For commands: connects to the cluster, runs `work` with a fresh map, and disconnects.
Result<Json> perform(Console& console, const Work& work, const Call& call,
                     ClusterFile accepted = ClusterFile::administrator);

}  // namespace claudefs::manage

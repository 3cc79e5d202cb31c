// NFS version 4 as an RPC program.
#pragma once

#include "access/nfs/v4/compound.h"

namespace claudefs::access::nfs::v4 {

class Nfs4 final : public Program {
 public:
  explicit Nfs4(Context& context) : server_(context) {}
  // For a further reactor. There, no_procedure means that the main one must answer.
  Nfs4(Context& context, std::shared_ptr<const SharedSessions> of_main)
      : server_(context), sessions_of_main_(std::move(of_main)) {}
  // Whether it is a compound of a lent session that only reads.
  bool suits_further_reactor(const Call& call) const;

  u32 number() const override { return 100003; }
  u32 version() const override { return 4; }
  Task<Answer> answer(Call call) override;

  Task<void> look_after();  // every now and then
  void learn(meta::Gateways known) { server_.data_servers.learn(std::move(known)); }
  void set_data_address(std::string address) { server_.data_address = std::move(address); }
  Task<void> recall_lost_layouts() { return v4::recall_lost_layouts(server_); }
  // These addresses of ours are at another gateway now, and so are the clients that used them.
  Task<void> dismiss(std::set<std::string> addresses);
  // The cluster has ended a session of this gateway, and keeps its locks. Clients with open files begin
  // anew, and reclaim.
  Task<void> follow_lost_sessions();
  const Server& server() const { return server_; }
  AllOpens& opens() { return server_.clients.opens(); }
  // This gateway is about to end: clients are to know while they can still be called.
  Task<void> take_delegations_back() {
    server_.ends = true;
    return take_back(&server_, server_.clients.delegations().all());
  }
  Task<void> stop();  // when nobody calls any more

 private:
  struct Head;
  Task<Answer> run(Call call, Head head, Buffer operations);
  bool has_lost_locks(const Client& client) const;
  struct Begun;
  Status begin(Compound& c, u32 op, u32 count, Begun& out);
  Task<Status> run_operation(Compound* c, u32 op, Begun* begun, std::size_t answered);

  Server server_;
  const std::shared_ptr<const SharedSessions> sessions_of_main_;  // null on the main reactor
  u64 exports_seen_ = 0;
  std::map<client::FileSystem*, u64> sessions_lost_;  // as many as clients have heard of
};

}  // namespace claudefs::access::nfs::v4

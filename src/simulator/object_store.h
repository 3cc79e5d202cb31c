// The object store of a simulated cluster (docs/architecture/tier.md): what all its servers share, and what
// can go wrong with it. It stands for the store and for the client that repeats requests, so an error means
// that repeating did not help.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "objects/signed_gets.h"
#include "sim/node.h"

namespace claudefs::simulator {

// Per million requests.
struct StoreFaults {
  u32 slow = 0;            // takes a hundred times longer
  u32 error = 0;           // is given up after up to a minute
  u32 error_but_done = 0;  // is done in spite of the error; a PUT perhaps minutes later
  u32 bad_answer = 0;      // of GETs: cut, with wrong bytes, or from another object
  u32 loses = 0;           // of PUTs: the object is gone some time after the answer
  std::string to_string() const;
};

class SimulatedStore {
 public:
  explicit SimulatedStore(sim::World& world) : world_(world), random_(world.stream("object store")) {}

  // The store as `machine` reaches it. Its calls run there: a machine that crashes gets no answer, and what
  // it was writing may be there or not. Both must outlive it.
  std::shared_ptr<objects::ObjectStore> open(sim::Node& machine);
  // For a machine that has no keys, only requests that a server has signed.
  std::unique_ptr<objects::SignedGets> open_signed_gets(sim::Node& machine);

  void set_faults(StoreFaults faults) { faults_ = faults; }
  void set_bandwidth(u64 bytes_per_second) { bandwidth_ = bytes_per_second; }  // of each request
  void go_out(runtime::Duration time);                                         // it answers nobody
  void refuse_all(runtime::Duration time);  // it takes nobody's credentials
  void heal();
  void load(std::map<std::string, Buffer> objects) { objects_ = std::move(objects); }  // of another store
  std::string_view state() const;                                                      // in a word

  const std::map<std::string, Buffer>& objects() const { return objects_; }
  const std::set<std::string>& lost() const { return lost_; }  // it had confirmed them
  u64 late_puts() const { return late_puts_; }  // that have arrived after their senders gave them up

 private:
  class Access;
  class SignedAccess;
  bool strikes(u32 per_million, const char* fault);
  void apply_put(const std::string& name, const Buffer& content);
  runtime::Duration time_for(u64 bytes);
  Buffer spoil(const std::string& name, u64 offset, Buffer right);

  sim::World& world_;
  sim::RandomStream random_;
  StoreFaults faults_;
  u64 bandwidth_ = 200'000'000;
  runtime::Instant out_until_{}, refuses_until_{};
  std::map<std::string, Buffer> objects_;
  std::set<std::string> lost_;
  u64 late_puts_ = 0;
};

}  // namespace claudefs::simulator

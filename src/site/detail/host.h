// Chooses the node that runs the agents. It is the leader of shard 0, unless another node runs them already:
// their load makes a node give up its shards, and a long transfer would start over each time.
#pragma once

#include "site/catalog.h"
#include "site/service.h"

namespace claudefs::site {

class Host {
 public:
  // `changed` is called whenever the catalog or is_here() may have changed.
  Host(const Service::Parts& node, net::MethodTable& methods, std::function<void()> changed);
  Task<void> refresh();  // every second, and on the leader before it relies on the answers
  void resign() { is_here_ = false; }

  bool is_here() const { return is_here_; }
  const std::string& elsewhere() const { return elsewhere_; }  // only the leader knows this address
  Catalog catalog() const { return decode_catalog(row_.value).value_or(Catalog{}); }

 private:
  Task<Result<net::Reply>> follow(net::Request request);
  Task<std::string> find_among(std::vector<std::string> addresses);

  const Service::Parts& node_;
  runtime::Env& env_;
  std::function<void()> changed_;
  meta::SetSiteCatalog row_;
  bool is_here_ = false;
  std::string elsewhere_;
  runtime::Instant confirmed_{};
};

}  // namespace claudefs::site

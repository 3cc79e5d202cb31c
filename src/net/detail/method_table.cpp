#include "base/check.h"
#include "net/rpc.h"

namespace claudefs::net {

void MethodTable::add(u16 method, Handler handler, Subject::Kind least) {
  const bool fresh = rows_.emplace(method, Row{std::move(handler), least}).second;
  CFS_CHECK(fresh);
}

void MethodTable::intercept(u16 method, Interceptor interceptor) {
  CFS_CHECK(rows_.contains(method));
  Handler& handler = rows_[method].handler;
  handler = std::bind_front(std::move(interceptor), std::move(handler));
}

const MethodTable::Row* MethodTable::find(u16 method) const {
  const auto at = rows_.find(method);
  return at == rows_.end() ? nullptr : &at->second;
}

}  // namespace claudefs::net

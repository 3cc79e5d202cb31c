#include "meta/operation_table.h"

#include <fmt/format.h>

namespace claudefs::meta {

void OperationTable::name_kind(u16 kind, std::string_view name) {
  if (const std::string_view first = names_.try_emplace(kind, name).first->second; first != name)
    check_failed(fmt::format("the operations {} and {} both have the kind {:#06x}", first, name, kind));
}

void OperationTable::check_unregistered(u16 kind) const {
  if (commands_.contains(kind) || queries_.contains(kind))
    check_failed(fmt::format("the operation kind {:#06x} is registered twice", kind));
}

void OperationTable::add_command(u16 kind, Command command) {
  check_unregistered(kind);
  commands_[kind] = std::move(command);
}

void OperationTable::add_query(u16 kind, Query query) {
  check_unregistered(kind);
  queries_[kind] = std::move(query);
}

void OperationTable::add_decoder(u16 kind, const Decodable* prototype) {
  decoders_[kind] = [kept = std::shared_ptr<const Decodable>(prototype)](
                        const Buffer& body) -> Result<std::shared_ptr<const DecodedRequest>> {
    std::shared_ptr<Decodable> request(kept->make_another());
    TRY(request->decode(body));
    return std::shared_ptr<const DecodedRequest>(std::move(request));
  };
}

const OperationTable::Command* OperationTable::find_command(u16 kind) const {
  const auto found = commands_.find(kind);
  return found == commands_.end() ? nullptr : &found->second;
}

const OperationTable::Query* OperationTable::find_query(u16 kind) const {
  const auto found = queries_.find(kind);
  return found == queries_.end() ? nullptr : &found->second;
}

Result<std::shared_ptr<const DecodedRequest>> OperationTable::decode(u16 kind, const Buffer& body) const {
  const auto found = decoders_.find(kind);
  return found == decoders_.end() ? nullptr : found->second(body);
}

}  // namespace claudefs::meta
